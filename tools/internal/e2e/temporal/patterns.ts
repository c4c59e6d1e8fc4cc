// Each pattern is a workflow of that name in weir/main.ts and temporal/workflows.ts. A trace lists
// the driver's events, each followed by what it caused:
//
//   ok, fail, retry   respond to the alphabetically first open request with 200, 422 or 503
//   last              respond to the last one with 200
//   tick              let one unit of the workflow's timers pass
//   signal:NAME, update:NAME, start   send the next of the values 1, 2, 3, ...
//   query:NAME, cancel, kill
//
//   +NAME             the service received a request
//   =OUTCOME          the run ended
//   >ANSWER           a query's answer or a refusal; the answers to updates come last

/** Both systems must produce the trace, and agree on random orders of its events and the extras. */
export const same: Record<string, [trace: string, extras?: string]> = {
  sequence: ['+a retry +a ok +b ok ="ab"', "fail retry retry cancel"],
  fallback: ['+a fail +b ok ="b"', "fail cancel"],
  parallel: ['+a +b +c last fail ok =["rejected","b","c"]', "retry fail"],
  hedge: ['+a tick +b last ="b" retry tick', "fail retry ok"],
  poll: ["+poll0 fail tick +poll1 ok =1", "fail cancel"],
  saga: ["+car ok +hotel ok +flight fail +undo-hotel ok +undo-car ok =failed", "cancel fail retry"],
  shielded: ["+debit cancel ok +credit ok =cancelled", "fail retry"],
  cleanup: ["+open ok cancel +close ok =cancelled", "signal:done fail"],
  lock: ['+acquire tick +release last ="timeout" ok', "fail ok"],
  refund: ["+refund retry +refund kill =cancelled retry tick"],
  approval: ["+ask signal:approve ok +pay1 ok =1", "tick cancel fail"],
  reminder: ['tick +remind signal:approve tick ok ="approved"', "fail"],
  auction: ["signal:bid +check1 signal:bid tick signal:bid ok +check2 ok =[1,2]", "signal:bid fail"],
  subscription: ["tick +charge1 ok signal:unsubscribe tick =1", "cancel fail"],
  receiveWithin: ["tick +work signal:x signal:x ok =[1,2]", "signal:x cancel"],
  receiveRace: ["tick +work signal:x signal:x ok =[1,2]", "signal:x cancel"],
  receiveFlag: ["tick +work signal:x signal:x ok =[1,2]", "signal:x cancel"],
  receiveValue: ["tick +work signal:x signal:x ok =[1,2]", "signal:x cancel"],
  firstSignal: ['+prepare signal:no signal:yes ok ="no"', "signal:yes cancel"],
  debounce: ["signal:edit signal:edit tick +save2 ok =2", "signal:edit cancel"],
  cart: ["signal:add query:items >[1] signal:add +order ok =[1,2] query:items >[1,2]", "signal:add cancel query:unknown"],
  listener: ["signal:add signal:add =[1,2]", "cancel signal:add"],
  account: ["update:take update:take update:take signal:close =1 >3 >1 >error", "update:unknown cancel"],
  mutex: ["update:add +add1 update:add signal:close ok +add2 ok =3 >1 >3", "fail update:add"],
  handlers: ["signal:job +job1 signal:job +job2 signal:close last ok =[2,1]", "retry signal:job"],
  continued: ["signal:add +add1 signal:add signal:add ok +add2 ok +add3 ok =6", "fail cancel"],
  pages: ["+page0 ok +page1 ok +page2 ok =3", "fail retry"],
  limited: ['+item0 +item1 last +item2 ok +item3 ok ok =["item0","item1","item2","item3"]', "fail cancel"],
  batch: ["+bill0 +bill1 ok +bill2 cancel ok ok =cancelled", "last"],
  billing: ['+bill1 ok +bill2 fail +bill3 ok =[1,"unpaid",3]', "retry fail"],
  childSaga: ["+car ok +hotel cancel ok +undo-hotel ok +undo-car ok =cancelled", "fail"],
  fanOut: ["=499500"],
};

/** The deliberate differences. docs/reference/migrating.md#from-temporal explains each. */
export const different: { pattern: string; weir: string; temporal: string }[] = [
  { pattern: "invoice", weir: "+bill0 ok =0 start ok", temporal: "+bill0 ok =0 start +bill1 ok =1" },
  { pattern: "refund", weir: '+refund cancel ok ="refund"', temporal: "+refund cancel =cancelled ok" },
  { pattern: "failFast", weir: "+a +b fail ok =failed", temporal: "+a +b fail =failed ok" },
  {
    pattern: "lock",
    weir: '+acquire cancel tick +release last ="timeout" ok',
    temporal: "+acquire cancel +release tick last =cancelled ok",
  },
  { pattern: "pages", weir: "+page0 cancel ok =cancelled ok ok", temporal: "+page0 cancel ok +page1 ok +page2 ok =3" },
  { pattern: "orphan", weir: "+a signal:close =0 ok +b ok", temporal: "+a signal:close =0 ok ok" },
  {
    pattern: "childSaga",
    weir: "+car kill =cancelled ok +undo-car ok",
    temporal: "+car kill =cancelled ok ok",
  },
  { pattern: "unfinished", weir: "update:job +job signal:close ok =0 >3", temporal: "update:job +job signal:close =0 ok >error" },
  { pattern: "impureQuery", weir: "query:next >1 signal:close =0", temporal: "query:next >1 signal:close =1" },
];
