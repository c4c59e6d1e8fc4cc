// What the job and the page share. Amounts are whole dollars, and times are Unix milliseconds.

export interface Person {
  id: string;
  name: string;
}

export type Outcome = "paid" | "declined" | "unpaid" | "refunded";

export interface Lot {
  title: string;
  seller: Person;
  /** The highest bid, or the starting price. */
  price: number;
  endsAt: number;
  status: "open" | "unsold" | "sold" | Outcome;
  bidCount: number;
  /** The latest bids, highest first. */
  bids: { bidder: Person; amount: number }[];
}

/** A lot as one user sees it. It has no user IDs. */
export interface LotView extends Omit<Lot, "seller" | "bids"> {
  seller: string;
  mine: boolean;
  bids: { name: string; amount: number; mine: boolean }[];
}

export interface Catalog {
  /** The keys of the latest lots, newest first. */
  lots: string[];
  activity: { start: number; bids: number }[];
}

export const windowMs = 5000;
export const windowsShown = 36;
