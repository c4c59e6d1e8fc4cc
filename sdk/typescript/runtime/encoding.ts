// TextEncoder and TextDecoder for UTF-8. The engine does the conversion.
import { bytesOf } from "../src/web/bytes.ts";
import { engine } from "./engine.ts";

/** Returns the length of data without a character that is cut off at its end. */
function completeLength(data: Uint8Array): number {
  for (let n = 1; n <= Math.min(3, data.length); n++) {
    const byte = data[data.length - n]!;
    if (byte < 0x80) break;
    if (byte > 0xf4 || byte === 0xc0 || byte === 0xc1) break; // these start no character
    if (byte >= 0xc0) return n < (byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4) ? data.length - n : data.length;
  }
  return data.length;
}

export class TextEncoder {
  readonly encoding = "utf-8";

  encode(text = ""): Uint8Array {
    return engine.encodeText(String(text));
  }

  encodeInto(text: string, destination: Uint8Array): { read: number; written: number } {
    const head = this.encode(text.slice(0, destination.length)).subarray(0, destination.length);
    const data = head.subarray(0, completeLength(head));
    destination.set(data);
    return { read: engine.decodeText(data, false).length, written: data.length };
  }
}

export class TextDecoder {
  readonly encoding = "utf-8";
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;
  #pending?: Uint8Array;
  #started = false;

  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    if (label !== "utf-8" && !/^\s*(unicode-1-1-)?utf-?8\s*$/i.test(label)) {
      throw new RangeError(`encoding "${label}" is not supported; only UTF-8 is`);
    }
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
  }

  decode(input: ArrayBuffer | ArrayBufferView = new Uint8Array(), { stream = false } = {}): string {
    let data = bytesOf(input);
    if (this.#pending?.length) {
      const joined = new Uint8Array(this.#pending.length + data.length);
      joined.set(this.#pending);
      joined.set(data, this.#pending.length);
      data = joined;
    }
    const length = stream ? completeLength(data) : data.length;
    const stripBOM = !this.ignoreBOM && !this.#started;
    this.#pending = stream ? data.slice(length) : undefined;
    this.#started = stream && (this.#started || length > 0);
    const text = engine.decodeText(stream ? data.subarray(0, length) : data, this.fatal);
    return stripBOM && text[0] === "\ufeff" ? text.slice(1) : text;
  }
}
