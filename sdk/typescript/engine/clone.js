import structuredClone from "core-js-pure/stable/structured-clone.js";

Object.assign(globalThis, { structuredClone });
