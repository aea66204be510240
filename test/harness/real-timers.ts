/** Notes the real timers that code under test starts, outside of the setup files, which vitest loads again for each test file. */

const startedTimers: NodeJS.Timeout[] = [];

for (const name of ["setTimeout", "setInterval"] as const) {
  const noting = new Proxy(globalThis[name], {
    apply(start, self, inputs): NodeJS.Timeout {
      const timer = Reflect.apply(start, self, inputs) as NodeJS.Timeout;
      startedTimers.push(timer);
      return timer;
    },
  });
  Object.assign(globalThis, { [name]: noting });
}

export function endLeftTimers(): void {
  // Those without a reference belong to libraries, such as the one behind `fetch`.
  for (const timer of startedTimers.splice(0)) if (timer.hasRef()) timer.close();
}
