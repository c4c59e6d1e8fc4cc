// Runs after the user's code, and hands its functions to the engine.
import { type Definition, definitions } from "../src/registry.ts";
import { declaredServices, declaredSettings } from "../src/service.ts";
import { engine } from "./engine.ts";

const all = [...definitions.values()];
if (all.length === 0) throw new Error("main.ts registers no function; call weir.handle at its top level");

const named = ({ handlers }: Definition) => [...handlers].flatMap(([name, { access }]) => (name ? { name, access } : []));
const features: string[] = [];
if (all.flatMap(named).length + declaredServices.length + declaredSettings.length > 0) features.push("http");

engine.handlers = Array.from(all, (definition) => definition.bind(engine));
engine.description = JSON.stringify({
  abi: 1,
  sdk: "typescript/0.1",
  features,
  services: declaredServices,
  config: declaredSettings,
  functions: all.map((definition) => {
    const { values, collections } = definition.layout();
    return {
      type: definition.type,
      states: [...values, ...collections].map(({ name, type, expires }) => ({ name, type, expires })),
      handlers: named(definition),
      ingress: definition.options.ingresses,
    };
  }),
  ingresses: [...new Set(all.flatMap(({ options }) => options.ingresses ?? []))],
  egresses: [...new Set(all.flatMap(({ options }) => options.egresses ?? []))],
});
