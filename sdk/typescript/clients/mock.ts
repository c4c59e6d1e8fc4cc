// Imitates the parts of the OpenAI and Stripe APIs that app/main.ts uses.
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";

interface Chat {
  model: string;
  stream?: boolean;
  messages: { role: string; content: string }[];
}

const envelope = { id: `chatcmpl-${"0".repeat(29)}`, created: 1700000000, model: "model-a-2025-01-01", service_tier: "default", system_fingerprint: "fp_0000000000" };

export function event(delta: object, finish: string | null = null): string {
  return `data: ${JSON.stringify({ ...envelope, object: "chat.completion.chunk", choices: [{ index: 0, delta, finish_reason: finish }] })}\n\n`;
}

export const lastEvents = `${event({}, "stop")}data: [DONE]\n\n`;
export const toolCall = { tool_calls: [{ index: 0, id: "call_1", type: "function", function: { name: "refund", arguments: '{"amount":5}' } }] };
export const words = (count: number): string[] => Array.from({ length: count }, (_, i) => `é${i} `);

export const received: { request: IncomingMessage; body: string; response: ServerResponse }[] = [];

function json(response: ServerResponse, value: unknown, status = 200): void {
  response.writeHead(status, { "content-type": "application/json", "request-id": `req_${received.length}`, "retry-after-ms": "1" }).end(JSON.stringify(value));
}

/** The model is "busy", "tool", "stalls" or a number of tokens. */
function complete({ model, stream, messages }: Chat, response: ServerResponse): void {
  if (model === "busy") return json(response, { error: { message: "slow down" } }, 429);
  const last = messages.at(-1)!;
  const afterTool = last.role === "tool" ? { content: last.content } : toolCall;
  const deltas = model === "tool" ? [afterTool] : words(Number(model) || 2).map((content) => ({ content }));
  if (!stream) return json(response, { ...envelope, choices: [{ index: 0, message: { role: "assistant", ...deltas[0] }, finish_reason: "stop" }] });
  response.writeHead(200, { "content-type": "text/event-stream" });
  for (const delta of deltas) response.write(event(delta));
  if (model !== "stalls") response.end(lastEvents);
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = await text(request);
  const type = request.headers["content-type"] ?? "";
  const [, , resource, id] = request.url!.split("/");
  received.push({ request, body, response });
  if (resource === "chat") complete(JSON.parse(body) as Chat, response);
  if (resource === "charges") json(response, { id });
  if (resource === "refunds") json(response, { id: body });
  if (resource === "payment_intents" && received.filter((other) => other.body === body).length > 1) {
    json(response, { error: { type: "idempotency_error", message: "in progress" } }, 409); // the first request gets no response
  }
  if (resource === "echo") json(response, [request.method, type, body]);
  if (resource === "moved") response.writeHead(302, { location: "echo" }).end();
  if (resource === "files") {
    const file = (await new Response(body, { headers: { "content-type": type } }).formData()).get("file") as File;
    json(response, { id: `${file.name}: ${await file.text()}` });
  }
}

export const mock = createServer((request, response) => void serve(request, response).catch(() => response.destroy()));
