import * as weir from "@weir/sdk";
import "./catalog.ts";
import "./lot.ts";
import "./payment.ts";

weir.edition(3);
