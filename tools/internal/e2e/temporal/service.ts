import { type ServerResponse, createServer } from "node:http";

/** The mock that both systems call, at /RUN/NAME. It holds each request until the driver responds. */
export class Service {
  // Ports are fixed, because the test has its own network namespace.
  static readonly url = "http://127.0.0.1:7000";
  readonly #runs = new Map<string, Requests>();
  readonly #server = createServer((request, response) => {
    const [, run, name] = request.url!.split("/");
    this.of(run).held.push({ name, response });
    this.of(run).arrived.push(name);
  }).listen(7000, "127.0.0.1");

  constructor() {
    this.#server.keepAliveTimeout = 0; // closing an idle connection could cost a request an attempt
  }

  of(run: string): Requests {
    if (!this.#runs.has(run)) this.#runs.set(run, { held: [], arrived: [] });
    return this.#runs.get(run)!;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}

/** The requests of a run and its children. */
export interface Requests {
  held: { name: string; response: ServerResponse }[];
  /** Names that the driver has not put in the trace yet. */
  arrived: string[];
}
