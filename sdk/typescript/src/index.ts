// The Weir SDK for TypeScript. Run `weir help typescript` for a guide.
export { bigint, bytes, codec, int, json, nullable, richJson, string } from "./codec.ts";
export type { Codec, Input, RichCodec, Schema } from "./codec.ts";
export type { Context, EmitOptions, SendOptions, TimerOptions } from "./context.ts";
export type { Address, Header, Key, Payload, Source, Windows } from "./host.ts";
export { TerminalError } from "./http.ts";
export type { HttpHeaders, ResponseOptions } from "./http.ts";
export { handleInternal, handleRead, handleResult } from "./named.ts";
export type { HandlerOptions } from "./named.ts";
export { handle, InvalidMessageError } from "./registry.ts";
export type { FunctionOptions, Handler } from "./registry.ts";
export { config, service } from "./service.ts";
export type { CallResult, Service, ServiceRequest, Setting } from "./service.ts";
export { list, map, value } from "./state.ts";
export type { Expiry, KeyRange, ListState, MapState, State, ValueState } from "./state.ts";
export { filterStep, flatMapStep, mapStep, step } from "./step.ts";
export type { Collector, StepOptions } from "./step.ts";
export { calendar, count, handleFullWindow, handleWindow, session, sliding, slidingCalendar, tumbling } from "./window.ts";
export type { Aggregation, CalendarUnit, TimeWindowOptions, Window, WindowOptions } from "./window.ts";
