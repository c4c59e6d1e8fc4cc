/** A server-sent event. */
export interface ServerEvent {
  name: string;
  id?: string;
  /** The position of its subscription in the request. */
  subscription: number;
  /** Whether the result is a string. */
  isText: boolean;
  data: string;
}

/** Parses the event streams that Weir writes, in which lines end with a line feed. */
export class EventParser {
  readonly #decoder = new TextDecoder();
  #rest = "";

  /** Returns the events that a chunk completes. */
  push(chunk: Uint8Array): ServerEvent[] {
    const blocks = (this.#rest + this.#decoder.decode(chunk, { stream: true })).split("\n\n");
    this.#rest = blocks.pop() ?? "";
    return blocks.flatMap((block) => {
      const lines = block.split("\n");
      const field = (name: string) => lines.filter((line) => line.startsWith(`${name}: `)).map((line) => line.slice(name.length + 2));
      const [subscription] = field("subscription");
      if (subscription === undefined) return []; // a heartbeat
      const isText = field("type")[0] === "text";
      return { isText, name: field("event")[0] ?? "message", id: field("id")[0], subscription: Number(subscription), data: field("data").join("\n") };
    });
  }
}
