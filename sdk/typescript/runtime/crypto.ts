import { bytesOf } from "../src/web/bytes.ts";
import { engine } from "./engine.ts";

export const crypto = {
  getRandomValues<T extends ArrayBufferView>(array: T): T {
    engine.random(bytesOf(array));
    return array;
  },

  randomUUID(): string {
    const data = crypto.getRandomValues(new Uint8Array(16)) as Uint8Array & { toHex?(): string };
    data[6] = (data[6]! & 0x0f) | 0x40; // version 4
    data[8] = (data[8]! & 0x3f) | 0x80; // the variant of RFC 9562
    const hex = data.toHex!();
    return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join("-");
  },
};
