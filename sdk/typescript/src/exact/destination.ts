// Chooses the JSON form of a value by who reads it.
import type { Input } from "../codec.ts";
import { rules } from "../edition.ts";
import { Effect, type Format, hasFlag, type Host, JsonFlag, type Payload } from "../host.ts";
import { definitions, running } from "../registry.ts";
import { audit, sampled } from "./audit.ts";
import { checkRebuilt } from "./classes.ts";
import { envelope, jsonParser } from "./read.ts";
import { JsonText, outside, type Reader, writeJson, Writer } from "./write.ts";

type Receiver = Reader & { input?: Input<unknown> };

const unchecked: Reader = { tags: true };
const checked: Reader = { tags: true, converts: true };

const readerOf = (format: Format | undefined) => (format === undefined ? outside : hasFlag(format, JsonFlag.Schema) ? checked : unchecked);

/** Returns the reader of a message to "namespace/name#handler". */
function receiverOf(target: string): Receiver {
  if (target === "") return {}; // the output of a step, whose receivers only module.yaml knows
  const [type = "", handler = ""] = target.split("#");
  const definition = definitions.get(type);
  if (definition?.workflow && /^(signal|update|query)\./.test(handler)) return unchecked;
  const input = definition?.handlers.get(handler)?.input;
  return { ...readerOf(input?.json), input };
}

function readerOfEffect(host: Host, kind: Effect | undefined, target: string): Receiver {
  if (kind === Effect.Send || kind === Effect.Later || kind === Effect.At) return receiverOf(target);
  const replies = kind === Effect.Reply || kind === Effect.Respond;
  return replies && definitions.get(host.sender()?.type ?? "")?.workflow && rules().exactJson ? unchecked : outside;
}

function writeMessage(value: unknown, reader: Receiver): string {
  const writer = new Writer(reader);
  const text = writer.write(value);
  const { load, json } = reader.input ?? {};
  if (writer.losesClass && load && json) checkRebuilt(value, load(jsonParser.parse(text, json | JsonFlag.Stored)));
  return reader.tags && writer.needsTags ? `${envelope}${JSON.stringify(text)}}` : text;
}

/** Returns the JSON of a state's value. In edition 1 it only warns, and returns undefined. */
export function stateJson(value: unknown, format: Format): string | undefined {
  if (rules().exactJson) return writeJson(value, readerOf(format));
  if (sampled(`${running} state ${format}`)) audit(value, readerOf(format));
  return undefined;
}

/** Like stateJson, for the value of an effect. Without a kind, the value leaves the module. */
export function effectJson(host: Host, value: unknown, kind: Effect | undefined, target: string): string | undefined {
  if (rules().exactJson) return writeMessage(value, readerOfEffect(host, kind, target));
  if (sampled(`${running} ${kind} ${target}`)) audit(value, readerOfEffect(host, kind, target));
  return undefined;
}

const isVerbatim = (value: Payload) => typeof value === "string" || typeof value === "bigint" || value instanceof Uint8Array;

/** Reports whether a call starts a child workflow that can return its result with tags. */
export const isOwnChild = (target: string) => rules().exactJson && definitions.get(target)?.workflow !== undefined;

/** Prepares the result of such a child. */
export const resultForParent = (value: Payload) => (isVerbatim(value) || !rules().exactJson ? value : new JsonText(writeMessage(value, unchecked)));

/** Prepares the value of a workflow's message. The host treats the value of any command as leaving the module. */
export function messageTo(host: Host, target: string, value: Payload): Payload {
  if (isVerbatim(value)) return value;
  const text = effectJson(host, value, Effect.Send, target);
  return text === undefined ? value : new JsonText(text);
}
