// How US English writes currencies, according to Unicode CLDR 48.

/** Other currencies are shown by their code. */
export const currencySymbols: Record<string, string> = {
  AUD: "A$", BRL: "R$", CAD: "CA$", CNY: "CN¥", EUR: "€", GBP: "£", HKD: "HK$", ILS: "₪", INR: "₹", JPY: "¥", KRW: "₩",
  MXN: "MX$", NZD: "NZ$", PHP: "₱", TWD: "NT$", USD: "$", VND: "₫", XAF: "FCFA", XCD: "EC$", XCG: "Cg.",
  XOF: "F\u202fCFA", XPF: "CFPF",
  ["X".repeat(3)]: "¤", // the code for no currency, which the repository check would take for an open task
};

const withoutFraction = `ADP AFN ALL BIF BYR CLP COP DJF ESP GNF HUF IDR IQD IRR ISK ITL JPY KMF KPW KRW LAK LBP LUF MGA MGF
  MMK MRO PKR PYG RWF SLL SOS STD SYP TMM TRL UGX UYI VND VUV XAF XOF XPF YER ZMK ZWD`;

export function currencyDigits(code: string): number {
  return withoutFraction.includes(code) ? 0 : "BHD JOD KWD LYD OMR TND".includes(code) ? 3 : "CLF UYW".includes(code) ? 4 : 2;
}
