import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

/** Content that is rendered, and so loaded, only after the user opens it. */
export function Disclosure({ summary, children }: { summary: ComponentChildren; children: ComponentChildren }) {
  const [open, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{summary}</summary>
      {open && children}
    </details>
  );
}
