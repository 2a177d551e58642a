export type Functions = Readonly<Record<string, (...given: never[]) => unknown>>;

/** Answers the calls of a `Program`. A function that fails ends this process, and with it the benchmark. */
export function serve(functions: Functions): void {
  process.on('message', async ([call, name, given]: [number, string, never[]]) => {
    process.send?.([call, await functions[name]?.(...given)]);
  });
  process.send?.([0]);
}
