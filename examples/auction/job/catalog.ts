// The front page: the latest lots, and the number of bids in each window.
import * as weir from "@weir/sdk";
import { type Catalog, windowMs, windowsShown } from "./model.ts";

const lotsShown = 24;
const catalog = weir.value("catalog", weir.json<Catalog>());
const states = [catalog];
const load = (ctx: weir.Context) => catalog.get(ctx) ?? { lots: [], activity: [] };

weir.handleRead("auction/catalog#view", { states }, (ctx) => ctx.reply(load(ctx)));

weir.handleInternal("auction/catalog#add", { input: weir.string, states }, (ctx, key) => {
  const { lots, activity } = load(ctx);
  catalog.set(ctx, { lots: [key, ...lots].slice(0, lotsShown), activity });
});

weir.handleInternal("auction/catalog#count", { input: weir.json<Catalog["activity"][0]>(), states }, (ctx, window) => {
  const { lots, activity } = load(ctx);
  catalog.set(ctx, { lots, activity: [...activity, window].slice(-windowsShown) });
});

weir.handleWindow("auction/activity", {
  input: weir.string,
  states: [],
  windows: weir.tumbling(windowMs, { processingTime: true }),
  initial: () => 0,
  add: (_ctx, bids) => bids + 1,
  fire: (ctx, { start }, bids) => ctx.send("auction/catalog#count", "all", { start, bids }),
});
