console.warn("[weir:from-typescript] text");
