// Runs after the user's code, and hands its functions to the engine.
import { definitions } from "../src/registry.ts";
import { engine } from "./engine.ts";

const all = [...definitions.values()];
if (all.length === 0) throw new Error("main.ts registers no function; call weir.handle at its top level");

engine.handlers = Array.from(all, (definition) => definition.bind(engine));
engine.description = JSON.stringify({
  abi: 1,
  sdk: "typescript/0.1",
  functions: all.map((definition) => {
    const { values, collections } = definition.layout();
    return {
      type: definition.type,
      states: [...values, ...collections].map(({ name, type, expires }) => ({ name, type, expires })),
      ingress: definition.options.ingresses,
    };
  }),
  ingresses: [...new Set(all.flatMap(({ options }) => options.ingresses ?? []))],
  egresses: [...new Set(all.flatMap(({ options }) => options.egresses ?? []))],
});
