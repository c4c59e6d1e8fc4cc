// One auction. A key's messages run one at a time, so two bids cannot race.
import * as weir from "@weir/sdk";
import { z } from "zod";
import type { Lot, LotView, Outcome, Person } from "./model.ts";

const Amount = z.int().min(1).max(1_000_000_000);
const Offer = z.object({ title: z.string().trim().min(1).max(60), price: Amount, minutes: z.int().min(1).max(1440) });
const PhoneBid = z.object({ bidder: z.object({ id: z.string().min(1), name: z.string() }), amount: Amount });

const bidsShown = 3;
const state = weir.value("lot", weir.json<Lot>());
const states = [state];

function load(ctx: weir.Context): Lot {
  const lot = state.get(ctx);
  if (!lot) throw new weir.TerminalError(404, "There is no such lot.");
  return lot;
}

/** The state and its Kafka event commit together. */
function save(ctx: weir.Context, lot: Lot, event: string): void {
  state.set(ctx, lot);
  ctx.emit("events", ctx.key, { event, price: lot.price, leader: lot.bids[0]?.bidder.id });
}

function caller({ claims }: weir.Context): Person {
  if (!claims) throw new weir.TerminalError(401, "Sign in first.");
  return { id: claims.sub, name: typeof claims.name === "string" ? claims.name : "Unnamed user" };
}

function open(ctx: weir.Context, seller: Person, { title, price, minutes }: z.infer<typeof Offer>): void {
  if (!/^[\w-]{1,64}$/.test(ctx.key)) throw new weir.TerminalError(400, "A lot's key has only letters, digits, _ and -.");
  if (state.get(ctx)) throw new weir.TerminalError(409, "This lot already exists.");
  save(ctx, { title, seller, price, endsAt: ctx.now + minutes * 60_000, status: "open", bidCount: 0, bids: [] }, "opened");
  ctx.sendAfter(minutes * 60_000, "auction/lot#expire", ctx.key, "");
  ctx.send("auction/catalog#add", "all", ctx.key);
}

function bid(ctx: weir.Context, bidder: Person, amount: number): void {
  const lot = load(ctx);
  const minimum = lot.bidCount ? lot.price + 1 : lot.price;
  if (lot.status !== "open" || ctx.now >= lot.endsAt) throw new weir.TerminalError(409, "Bidding has ended.");
  if (bidder.id === lot.seller.id) throw new weir.TerminalError(403, "You cannot bid on your own lot.");
  if (amount < minimum) throw new weir.TerminalError(409, `Bid at least $${minimum}.`);
  const bids = [{ bidder, amount }, ...lot.bids].slice(0, bidsShown);
  save(ctx, { ...lot, price: amount, bidCount: lot.bidCount + 1, bids }, "bid");
  ctx.send("auction/activity", "all", ctx.key);
}

function close(ctx: weir.Context): void {
  const lot = load(ctx);
  if (lot.status !== "open") return;
  const buyer = lot.bids.at(0)?.bidder.id;
  lot.status = buyer ? "sold" : "unsold";
  save(ctx, lot, lot.status);
  if (buyer) ctx.send("auction/payment", `${ctx.key}:${buyer}`, { lot: ctx.key, buyer, amount: lot.price });
}

// Browsers reach these handlers under the rules in module.yaml.

weir.handleRead("auction/lot#view", { states }, (ctx) => {
  const lot = load(ctx);
  const me = ctx.claims?.sub;
  const bids = lot.bids.map(({ bidder, amount }) => ({ name: bidder.name, amount, mine: bidder.id === me }));
  ctx.reply({ ...lot, seller: lot.seller.name, mine: lot.seller.id === me, bids } satisfies LotView);
});

weir.handle("auction/lot#sell", { input: weir.json(Offer), states }, (ctx, offer) => open(ctx, caller(ctx), offer));

weir.handle("auction/lot#bid", { input: weir.json(Amount), states }, (ctx, amount) => bid(ctx, caller(ctx), amount));

weir.handle("auction/lot#close", { input: weir.bytes, states }, (ctx) => {
  if (caller(ctx).id !== load(ctx).seller.id) throw new weir.TerminalError(403, "Only the seller can end an auction.");
  close(ctx);
});

// These handlers trust their input, so only Kafka, timers and the workflow can reach them.

weir.handleInternal("auction/lot#consign", { input: weir.json(Offer), states }, (ctx, offer) => {
  if (!state.get(ctx)) open(ctx, { id: "", name: "the house" }, offer);
});

weir.handleInternal("auction/lot#phone-bid", { input: weir.json(PhoneBid), states }, (ctx, call) => bid(ctx, call.bidder, call.amount));

weir.handleInternal("auction/lot#expire", { input: weir.bytes, states }, close);

weir.handleInternal("auction/lot#settle", { input: weir.json<{ status: Outcome }>(), states }, (ctx, { status }) => {
  save(ctx, { ...load(ctx), status }, status);
});
