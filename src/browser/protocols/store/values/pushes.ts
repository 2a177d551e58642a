/** A page pushes nothing and takes no pushes, so all chunks are fetched. */
export class Pushes {
  onLoading(): void {}

  push(): () => undefined {
    return () => undefined;
  }

  stop(): void {}
}
