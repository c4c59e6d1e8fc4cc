import { createContext } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const current = (): string => localStorage.getItem("weir.theme") ?? (prefersDark.matches ? "dark" : "light");

/** The theme's name, for components that draw on a canvas and must repaint when it changes. */
export const Theme = createContext("light");

/** Applies the system's theme until the user toggles it. */
export function useTheme(): [string, () => void] {
  const [theme, setTheme] = useState(current);
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
  }, [theme]);
  useEffect(() => {
    prefersDark.onchange = () => setTheme(current());
  }, []);
  const toggle = () => {
    localStorage.setItem("weir.theme", theme === "dark" ? "light" : "dark");
    setTheme(current());
  };
  return [theme, toggle];
}
