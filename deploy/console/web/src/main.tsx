import { QueryClientProvider } from "@tanstack/preact-query";
import { render } from "preact";
import { Router } from "wouter-preact";
import { queryClient } from "./api/queries";
import { App } from "./App";
import "uplot/dist/uPlot.min.css";
import "./styles/base.css";
import "./styles/layout.css";
import "./styles/components.css";
import "./styles/figures.css";
import "./styles/sql.css";
import "./styles/workflows.css";

addEventListener("keydown", (event) => {
  if (event.key !== "/" || document.activeElement?.matches("input, textarea, select")) return;
  event.preventDefault();
  document.querySelector<HTMLElement>("input[type=search]")?.focus();
});

render(
  <QueryClientProvider client={queryClient}>
    <Router base="/ui">
      <App />
    </Router>
  </QueryClientProvider>,
  document.body,
);
