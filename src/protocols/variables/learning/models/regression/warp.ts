/**
 * Compresses the worst rewards by a logarithm, so that a timeout or a diverged run does not hide the differences among
 * the good ones. Compare warped Gaussian processes (Snelson, Rasmussen and Ghahramani 2004).
 */

import { type Site, sampleOf } from './regress.ts';

export class Warp {
  /** Rewards above the knee stay as they are. */
  readonly #knee: number;
  readonly #width: number;

  constructor(sites: readonly Site[]) {
    const ranked = sites.toSorted((a, b) => b.mean - a.mean);
    const good = ranked.slice(0, 1 + Math.floor(ranked.length * 0.6));
    const top = good[0]?.mean ?? 0;
    // Compressing what noise can explain would favour the sites with few trials.
    this.#width = Math.max(top - (good.at(-1)?.mean ?? 0), 6 * Math.sqrt(sampleOf(good).within));
    this.#knee = this.#width > 1e-12 ? top - this.#width : -Infinity;
  }

  apply(site: Site): Site {
    if (site.mean >= this.#knee) return site;
    const ratio = 1 + (this.#knee - site.mean) / this.#width;
    return { ...site, mean: this.#knee - this.#width * Math.log(ratio), variance: site.variance / ratio ** 2 };
  }

  invert(value: number): number {
    return value >= this.#knee ? value : this.#knee - this.#width * Math.expm1((this.#knee - value) / this.#width);
  }
}
