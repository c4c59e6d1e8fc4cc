import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { describe } from "./session.ts";

interface Props {
  button: string;
  submit: (fields: FormData) => Promise<unknown>;
  children?: ComponentChildren;
}

/** A form that is disabled while it is being submitted, and shows the error. */
export function Form({ button, submit, children }: Props) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState("");

  async function onSubmit(event: SubmitEvent) {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    setBusy(true);
    setError("");
    try {
      await submit(new FormData(form));
      form.reset();
    } catch (cause) {
      setError(describe(cause));
    }
    setBusy(false);
  }

  return (
    <form onSubmit={onSubmit}>
      {children}
      <button disabled={busy}>{button}</button>
      {error && <p role="alert">{error}</p>}
    </form>
  );
}
