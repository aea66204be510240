/** Loads the script of a rarely used view when it is first opened. */

import type { ComponentType, VNode } from "preact";
import { useLoaded } from "./loading.ts";
import { Problem, Waiting } from "./parts.tsx";

export function onDemand<Options extends object>(
  load: () => Promise<ComponentType<Options>>,
): (options: Options) => VNode {
  return function OnDemand(options) {
    const { value: View, error } = useLoaded(load, "");
    if (View !== undefined) return <View {...options} />;
    if (error === undefined) return <Waiting hint="" />;
    // A deploy renames the scripts, and a browser remembers a failed import until the page is reloaded.
    return <Problem error="This view could not be loaded." retry={() => location.reload()} />;
  };
}
