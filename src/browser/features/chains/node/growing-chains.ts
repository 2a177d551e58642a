/** A page does not watch chains. */
export class GrowingChains {
  async look(): Promise<void> {}

  findings(): [] {
    return [];
  }
}
