import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type Catalog, windowMs, windowsShown } from "../job/model.ts";
import { Form } from "./form.tsx";
import { LotCard } from "./lot.tsx";
import { me, signIn, signOut, useView, weir } from "./session.ts";

function Activity({ windows, now }: { windows: Catalog["activity"]; now: number }) {
  const first = (Math.floor(now / windowMs) - windowsShown) * windowMs;
  const counts = Array.from({ length: windowsShown }, (_, i) => windows.find((w) => w.start === first + i * windowMs)?.bids ?? 0);
  return (
    <figure>
      <div>
        {counts.map((count) => (
          <i style={{ height: `${(100 * count) / Math.max(3, ...counts)}%` }} />
        ))}
      </div>
      <figcaption>Bids in the last 3 minutes: {counts.reduce((a, b) => a + b)}</figcaption>
    </figure>
  );
}

function sell(fields: FormData) {
  const offer = { title: fields.get("title"), price: Number(fields.get("price")), minutes: Number(fields.get("minutes")) };
  return weir.invoke("auction/lot", crypto.randomUUID(), "sell", offer, { method: "PUT" });
}

function App() {
  const { value: catalog, status } = useView<Catalog>("auction/catalog", "all");
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return (
    <>
      <nav>
        <b>Weir Auctions</b>
        <span role="status" class={status}>
          {{ live: "Live", connecting: "Connecting", closed: "Offline" }[status]}
        </span>
        {me?.name}
        <button onClick={me ? signOut : signIn}>{me ? "Sign out" : "Sign in"}</button>
      </nav>
      <section class="intro">
        <div>
          <h1>Going once, going twice</h1>
          <p>Open a private window, sign in under another name, and bid against yourself.</p>
        </div>
        <Activity windows={catalog?.activity ?? []} now={now} />
      </section>
      <main>
        {catalog?.lots.map((id) => (
          <LotCard key={id} id={id} now={now} />
        ))}
      </main>
      {me && (
        <section class="panel">
          <h2>Sell something</h2>
          <Form button="Start auction" submit={sell}>
            <label>
              Title <input name="title" required maxLength={60} />
            </label>
            <label>
              Starting price <input name="price" type="number" required min="1" defaultValue="10" />
            </label>
            <label>
              Minutes <input name="minutes" type="number" required min="1" max="1440" defaultValue="5" />
            </label>
          </Form>
        </section>
      )}
    </>
  );
}

render(<App />, document.body);
