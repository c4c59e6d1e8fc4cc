// Added only to modules that define a workflow, because loading this code slows the start.
import "./setup.ts";
import { optional } from "./engine.ts";
import { activate } from "./workflow.ts";

optional.activate = activate;
