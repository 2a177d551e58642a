/** A node says that it waits for others. On a busy machine that is true, and no fault of the program. */
const ofSlowness = [
  /^quorate membership warn: This node is (alone in mesh|not alone any more)/,
  /^quorate( \w+)? warn: Waiting for /,
];

/** Returns what a program wrote to standard error, without the warnings that a slow machine causes. */
export const withoutSlowness = (stderr: string): string =>
  stderr
    .split('\n')
    .filter((line) => !ofSlowness.some((pattern) => pattern.test(line)))
    .join('\n');
