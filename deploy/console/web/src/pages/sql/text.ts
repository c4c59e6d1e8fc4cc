// Conversions between SQL values and text. They match those of `weir sql`.
import { hex } from "../../api/keys";

/** A value as parseExact returns it: a number that a double would change keeps its digits in rawJSON. */
export type Cell = null | string | number | { rawJSON: string } | { base64: string };

export const isNumber = (cell: Cell): boolean =>
  typeof cell === "number" || (typeof cell === "object" && cell !== null && "rawJSON" in cell);

export function cellText(cell: Cell): string {
  if (cell === null) return "NULL";
  if (typeof cell !== "object") return String(cell);
  if ("rawJSON" in cell) return cell.rawJSON;
  return `x'${Array.from(atob(cell.base64), (c) => hex(c.charCodeAt(0))).join("")}'`;
}

/** Quotes an SQL name or a CSV field. */
export const quote = (text: string): string => `"${text.replaceAll('"', '""')}"`;

/** Text that a spreadsheet would evaluate even in quotes, or that starts with the escape character. */
const formula = /^(['\t\r\n]|[\s\p{Z}\p{C}]*[-=+@＝＋－＠])/u;

function csvField(cell: Cell): string {
  if (cell === null) return "";
  const text = cellText(cell);
  return isNumber(cell) ? text : quote(formula.test(text) ? `'${text}` : text);
}

/** A row with only a NULL is written as "", because readers skip an empty line. */
export const csv = (rows: Cell[][]): string => rows.map((row) => `${row.map(csvField).join(",") || '""'}\n`).join("");

/** Returns the string indexes of the word that an error points at. The server counts code points. */
export function errorRange(query: string, message: string): [number, number] | undefined {
  const match = /^line (\d+), column (\d+):/.exec(message);
  if (!match) return undefined;
  const lines = query.split("\n").slice(0, Number(match[1]));
  const before = [...(lines.pop() ?? "")].slice(0, Number(match[2]) - 1).join("");
  const start = [...lines, before].join("\n").length;
  return [start, start + (/^("[^"\n]*"|[\p{L}\p{N}_]+|\S)/u.exec(query.slice(start))?.[0].length ?? 0)];
}
