// Runs after the user's code, and hands its functions to the engine.
import { stateCheck } from "../src/check.ts";
import { rules } from "../src/edition.ts";
import { nextForm, sourcesOf } from "../src/migrate.ts";
import { type Definition, definitions } from "../src/registry.ts";
import { declaredIds } from "../src/ids.ts";
import { declaredServices, declaredSettings } from "../src/service.ts";
import { engine, features, optional } from "./engine.ts";

const all = [...definitions.values()];
if (all.length === 0) throw new Error("main.ts registers no function; call weir.handle at its top level");

const named = ({ handlers }: Definition) => [...handlers].flatMap(([name, { access }]) => (name ? { name, access } : []));
if (all.flatMap(named).length + declaredServices.length + declaredSettings.length > 0) features.push("http");
if (declaredIds.length > 0) features.push("ids");
if (all.some(({ eventTime }) => eventTime)) features.push("event-time");
if (all.some(({ ordered }) => ordered)) features.push("ordered-messages");
if (all.some(({ workflow }) => workflow)) features.push("workflows", "ordered-workflows");
if (all.some(({ step }) => step)) features.push("steps");
if (all.some(({ window }) => window)) features.push("windows");
if (all.some(({ window }) => window?.windows.kind === "calendar")) features.push("calendar-windows");
if (all.some(({ window }) => window?.windows.final)) features.push("window-final");
if (all.some((definition) => sourcesOf(definition.layout().collections).length > 0)) features.push("collection-migrations");
if (rules().edition > 1) features.push(`edition-${rules().edition}`);

engine.handlers = Array.from(all, (definition) => (definition.workflow ? () => optional.activate!(definition) : definition.bind(engine)));
engine.checks = Array.from(all, (definition) => stateCheck(engine, definition));
engine.description = JSON.stringify({
  abi: 1,
  sdk: "typescript/0.1",
  features,
  checksState: true,
  echoesChecks: true,
  reportsReads: all.some(({ workflow }) => workflow) || undefined,
  services: declaredServices,
  config: declaredSettings,
  functions: all.map((definition) => {
    const { values, collections } = definition.layout();
    return {
      type: definition.type,
      states: [...values, ...collections].map((state) => {
        const { name, type, expires } = state;
        return { name, type, expires, into: nextForm(state, collections)?.name, windows: state === definition.window ? definition.window.windows : undefined };
      }),
      moves: sourcesOf([...values, ...collections]).map(({ name }) => name),
      eventTime: definition.eventTime && { ...definition.eventTime, ordered: definition.ordered },
      step: definition.step,
      workflow: definition.workflow && { versions: [...definition.workflow.keys()].sort((a, b) => a - b) },
      namedOnly: !definition.handlers.has("") || undefined,
      handlers: named(definition),
      ingress: definition.options.ingresses,
    };
  }),
  ingresses: [...new Set(all.flatMap(({ options }) => options.ingresses ?? []))],
  egresses: [...new Set(all.flatMap(({ options }) => options.egresses ?? []))],
});
