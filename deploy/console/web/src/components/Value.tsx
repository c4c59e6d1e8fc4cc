import { Download } from "lucide-preact";
import { useMemo } from "preact/hooks";
import { Link } from "wouter-preact";
import { formatKey, hex } from "../api/keys";
import { bytes } from "../format";
import { keyPath } from "../routes";

/** Laying out megabytes of text would freeze the page. */
const previewBytes = 16 << 10;

/** Returns the start of a value as text, or in hexadecimal if it is binary. */
export function preview(data: Uint8Array): string {
  const start = data.subarray(0, previewBytes);
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(start, { stream: start.length < data.length });
    if (!/[^\P{Cc}\t\r\n]/u.test(text)) return text;
  } catch {
    // The value is not UTF-8.
  }
  return `hex: ${Array.from(start, hex).join(" ")}`;
}

export function download(data: BlobPart, name = "value") {
  const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** Shows user data of any size as text. */
export function Value({ value }: { value: string | Uint8Array<ArrayBuffer> }) {
  const data = useMemo(() => (typeof value === "string" ? new TextEncoder().encode(value) : value), [value]);
  if (!data.length) return <span class="muted">empty</span>;
  return (
    <div class="value">
      <pre>{typeof value === "string" ? new TextDecoder().decode(data.subarray(0, previewBytes)) : preview(data)}</pre>
      {data.length > previewBytes && (
        <div class="row">
          <span class="muted grow">
            First {bytes(previewBytes)} of {bytes(data.length)}
          </span>
          <button type="button" onClick={() => download(data)}>
            <Download />
            Download
          </button>
        </div>
      )}
    </div>
  );
}

interface KeyLinkProps {
  job: string;
  to: { function?: string; key: string; keyBytes?: string };
  tab?: "key" | "timeline" | "run";
  at?: string;
}

export function KeyLink({ job, to, tab, at }: KeyLinkProps) {
  const key = formatKey(to);
  const type = to.function?.split("#")[0]; // without the handler
  if (!key || !type) return <span class="key">{key}</span>;
  return (
    <Link class="key" href={keyPath({ job, function: type, key }, tab, at)}>
      {key}
    </Link>
  );
}
