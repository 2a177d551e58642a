/** Returns the browser's name, because a page cannot read the host name. Nodes get names such as `chrome-2`. */
export function hostname(): string {
  const { userAgent } = navigator;
  const names = {
    Edg: 'edge',
    OPR: 'opera',
    Firefox: 'firefox',
    FxiOS: 'firefox',
    CriOS: 'chrome',
    Chrome: 'chrome',
    Safari: 'safari',
  };
  return Object.entries(names).find(([mark]) => userAgent.includes(`${mark}/`))?.[1] ?? 'browser';
}

export const availableParallelism = (): number => navigator.hardwareConcurrency;
/** A page cannot read processor usage. */
export const cpus = (): readonly never[] => [];
/** A page cannot read its network addresses. */
export const networkInterfaces = (): Readonly<Record<string, never>> => ({});
