import "./catalog.ts";
import "./lot.ts";
import "./payment.ts";
