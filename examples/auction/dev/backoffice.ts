// A mock of the payment and shipping service.
import type { RequestListener } from "node:http";
import { json } from "node:stream/consumers";

const limits: Record<string, number> = { "/charges": 10_000, "/shipments": 5000 };

/** observe sees each request before it is answered. */
export function backoffice(observe: (path: string, idempotencyKey: string) => unknown): RequestListener {
  return async (request, response) => {
    const { url = "", headers } = request;
    const sale = (await json(request).catch(() => null)) as { amount: number } | null;
    if (sale) await observe(url, String(headers["idempotency-key"]));
    response.writeHead(!sale ? 400 : sale.amount > limits[url] ? 402 : 204).end();
  };
}
