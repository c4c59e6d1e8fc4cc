// Runs before the user's code, if that mentions crypto.subtle.
import { CryptoKey } from "../src/web/keys.ts";
import { createSubtle } from "../src/web/subtle.ts";
import { crypto } from "./crypto.ts";
import { cryptography } from "./primitives.ts";

Object.assign(crypto, { subtle: createSubtle(cryptography) });
Object.assign(globalThis, { CryptoKey });
