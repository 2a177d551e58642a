/** Prints a call. `HANG_AT` names one that never ends. */
export async function report(call: string): Promise<void> {
  console.log(call);
  if (call === process.env['HANG_AT']) await new Promise(() => setInterval(() => undefined, 1_000));
}
