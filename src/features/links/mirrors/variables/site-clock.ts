import { HybridClock } from '../../../../base/runtime/hlc.ts';

/**
 * Stamps a site's trials by the hub's date. A site cannot tell that a stamp is too far ahead, because its own clock may
 * say 1970. So it refuses none, and the hub moves stamps of the future to its present.
 */
export class SiteClock extends HybridClock {
  #floor = 0;

  /** Makes all later stamps greater than this one of the hub, so that an agreement does not delete new trials. */
  pass(stamp: number): void {
    this.#floor = Math.max(this.#floor, stamp);
  }

  override now(): number {
    const stamp = super.now();
    return stamp > this.#floor ? stamp : ++this.#floor;
  }

  override observe(remote: number): boolean {
    super.observe(remote);
    return Number.isSafeInteger(remote) && remote >= 0;
  }
}
