// Expressions whose results ECMAScript leaves open.

const formats = [
  "2024-03-10T02:30:00.123+01:00", "2024-03-10 02:30:00", "Sun, 10 Mar 2024 02:30:00 GMT", "3/10/2024, 2:30:00 PM", "March 10, 2024",
  "+275760-09-13T00:00:00Z", "Sun Mar 10 2024 02:30:00 GMT-0500 (EST)", "10-Mar-24", "2024-03-10", "3/10/24", "-000001-01-01T24:00",
].map((text) => [...text.match(/\d+|[a-z]+|./gi)!]);
const oddTokens = "0 00 0000 000000 12 13 24 31 32 49 50 60 100 0123456789 99999999999 t z am UT pdt CET foo é :: \0 \n \u2028 \u202f \u2212";
const tokens = [...formats.flat(), ...oddTokens.split(" ")];

/** Returns dates in common formats, each with up to 3 pseudo-random changes. */
export function dateTexts(count: number): string[] {
  let seed = 1;
  const random = (n: number) => (seed = (seed * 48271) % 0x7fffffff) % n;
  return Array.from({ length: count }, () => {
    const parts = [...formats[random(formats.length)]!];
    for (let n = random(4); n > 0; n--) parts.splice(random(parts.length + 1), random(3), random(3) ? tokens[random(tokens.length)]! : "");
    return parts.join("");
  });
}

/** The harness and the engine agree on these in every edition. In edition 3, Node.js does too. */
export const everyEdition = [
  `${JSON.stringify(dateTexts(3000))}.map((text) => [Date.parse(text), new Date(text)])`,
  "[0, -1e14, 8.64e15, NaN].map((time) => [`${new Date(time)}`, new Date(time).toTimeString()])",
  "[new Date(0).constructor === Date, new (class extends Date {})('2024-00-10'), new Date(new Date(5)), new Date(2024, 1, 30)]",
  "[1000.1 + 234.2 + 0.1, 1234n, new Date(0), [1234, null, new Date(0)], Int32Array.of(1234)].flatMap((v) => [v.toLocaleString(), v.toLocaleString('en')])",
  "[new Date(0).toLocaleDateString(), new Date(0).toLocaleTimeString()]",
  "[['ab€', 'ac€'], ['Ab😀', 'aC'], ['яa', 'яb'], ['O’Neil', 'Olsen']].flatMap(([a, b]) => [a.localeCompare(b), a.localeCompare(b, 'en')])",
  "new TextDecoder().decode(Uint8Array.of(0xff), { stream: true })",
];

/** All three agree on these in edition 3. */
export const asNode = [
  "early",
  "[...headers([['cookie', 'a'], ['cookie', 'b'], ['set-cookie', 'c'], ['set-cookie', 'd']])]",
  ...["a % 7 > b % 7 ? 1 : -1", "a % 7 < b % 7 ? -1 : 1", "a > b", "-1", "a % 7 - b % 7"].map(
    (order) => `[Array, Int32Array].map((type) => type.from({ length: 300 }, (_, i) => (i * 37) % 101).sort((a, b) => ${order}).join())`,
  ),
];

/** The harness and the engine agree on these in edition 3. */
export const unlikeNode = [
  "Promise.resolve().then(() => [Date.now(), new Date(), Date(), Intl.DateTimeFormat().format()])",
  "/(a)/.test('a') && RegExp.$1",
  "'😀'.localeCompare('a')",
  ..."sin cos tan asin acos atan sinh cosh tanh asinh acosh atanh atan2 cbrt exp expm1 hypot log log1p log2 log10 pow sqrt".split(" ").map(
    (name) => `Array.from({ length: 300 }, (_, i) => Math.${name}(i % 2 ? i / 301 : i * 0.137, i % 37))`,
  ),
];
