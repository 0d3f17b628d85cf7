// Code that is loaded when it is first needed.
import { useEffect, useState } from "preact/hooks";
import type { Resource } from "./api/resource";

const loaded = new Map<unknown, unknown>();

/** `load` must be the same function in every render. */
export function useModule<T>(load: () => Promise<T>): Resource<T> {
  const [state, setState] = useState<Resource<T>>({ data: loaded.get(load) as T | undefined });
  useEffect(() => {
    if (loaded.has(load)) return setState({ data: loaded.get(load) as T });
    load().then(
      (data) => {
        loaded.set(load, data);
        setState({ data });
      },
      () => setState({ error: "A part of the page could not be loaded. Reload the page." }),
    );
  }, [load]);
  return state;
}
