// Runs before the user's code, if that declares edition 3 or later.
import { expectEdition } from "../src/edition.ts";
import "./setup.ts";

expectEdition(3);
