import { diffArrays, structuredPatch } from "diff";
import { useMemo } from "preact/hooks";
import { visible } from "../api/keys";

/** Bounds the time of a comparison. Beyond it, the whole text is marked. */
const maxEditLength = 200;
/** Unchanged characters that stay visible on each side of a change. */
const context = 40;

const tokens = (text: string): string[] => text.match(/[\p{L}\p{M}\p{N}_.-]+|./gsu) ?? [];

function shorten(text: string, first: boolean, last: boolean): string {
  const all = [...text];
  if (all.length <= 3 * context) return text;
  return `${first ? "" : all.slice(0, context).join("")}…${last ? "" : all.slice(-context).join("")}`;
}

interface Props {
  before: string;
  after: string;
  side: "before" | "after";
  /** Also shows the unchanged text that is far from any change. */
  whole?: boolean;
}

/** One of two texts, with the words marked in which it differs from the other. */
export function Marked({ before, after, side, whole }: Props) {
  const parts = useMemo(() => diffArrays(tokens(before), tokens(after), { maxEditLength }), [before, after]);
  const Mark = side === "before" ? "del" : "ins";
  if (!parts) return <Mark>{visible({ before, after }[side], true)}</Mark>;
  return (
    <>
      {parts.map(({ added, removed, value }, i) => {
        const text = visible(value.join(""), true);
        if (added || removed) return added === (side === "after") && <Mark>{text}</Mark>;
        return whole || parts.length === 1 ? text : shorten(text, i === 0, i === parts.length - 1);
      })}
    </>
  );
}

/** Reports whether Marked may leave out part of a text. */
export const mayShorten = (text: string): boolean => text.length > 3 * context;

/** The lines that differ between two files, as a unified diff. */
export function ChangedLines({ before, after }: Pick<Props, "before" | "after">) {
  const patch = useMemo(() => structuredPatch("", "", before, after, "", "", { maxEditLength }), [before, after]);
  if (!patch) return <span class="muted">More than {maxEditLength} lines differ</span>;
  if (!patch.hunks.length) return <span class="muted">The settings are the same</span>;
  return (
    <pre>
      {patch.hunks
        .flatMap((hunk, i) => (i ? ["…", ...hunk.lines] : hunk.lines))
        .map((line) => (
          <div>{line.startsWith("+") ? <ins>{line}</ins> : line.startsWith("-") ? <del>{line}</del> : line}</div>
        ))}
    </pre>
  );
}
