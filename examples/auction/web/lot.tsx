import type { LotView } from "../job/model.ts";
import { Form } from "./form.tsx";
import { me, signIn, useView, weir } from "./session.ts";

const dollars = (amount: number) => "$" + amount.toLocaleString("en-US");
const labels = { sold: "Awaiting payment", unsold: "No bids", paid: "Paid", declined: "Card declined", unpaid: "Not paid", refunded: "Refunded" };

function remaining(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")} left`;
}

export function LotCard({ id, now }: { id: string; now: number }) {
  const lot = useView<LotView>("auction/lot", id).value;
  if (!lot) return <article aria-busy="true" />;
  const hue = [...lot.title].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  return (
    <article aria-label={lot.title} style={{ "--hue": hue }}>
      <header>
        <span class="badge">{lot.status === "open" ? remaining(lot.endsAt - now) : labels[lot.status]}</span>
        <h2>{lot.title}</h2>
        <small>Offered by {lot.mine ? "you" : lot.seller}</small>
      </header>
      <p class="price" aria-live="polite">
        <strong key={lot.price}>{dollars(lot.price)}</strong>
        <small>{lot.bidCount === 1 ? "1 bid" : `${lot.bidCount} bids`}</small>
      </p>
      <ol>
        {lot.bids.map((bid) => (
          <li key={bid.amount} class={bid.mine ? "mine" : ""}>
            <span>{bid.mine ? "You" : bid.name}</span> {dollars(bid.amount)}
          </li>
        ))}
      </ol>
      <Action key={lot.status} id={id} lot={lot} />
    </article>
  );
}

function Action({ id, lot }: { id: string; lot: LotView }) {
  if (me && lot.status === "sold" && lot.bids[0].mine) {
    const payment = weir.workflow("auction/payment", `${id}:${me.sub}`);
    return <Form button={`You won. Pay ${dollars(lot.price)}`} submit={() => payment.signal("pay").then(() => payment.result())} />;
  }
  if (lot.status !== "open") return null;
  if (!me) return <Form button="Sign in to bid" submit={signIn} />;
  if (lot.mine) return <Form button="End auction now" submit={() => weir.invoke("auction/lot", id, "close")} />;
  const next = lot.bidCount ? lot.price + 5 : lot.price;
  return (
    <Form button="Bid" submit={(fields) => weir.invoke("auction/lot", id, "bid", Number(fields.get("amount") || next))}>
      <input name="amount" type="number" min="1" aria-label="Your bid" placeholder={String(next)} />
    </Form>
  );
}
