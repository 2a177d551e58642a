/** The code that only a hub or a site needs. A mesh without links never loads it. */

/** Even a repeated `import()` takes real time, for which a simulation does not wait. */
function once<Module>(load: () => Promise<Module>): () => Promise<Module> {
  let loading: Promise<Module> | undefined;
  return () => (loading ??= load());
}

/** False in a page, where `lazyCode` is empty. */
export const canLink: boolean = true;

export const lazyCode = {
  hub: once(() => import('./hub/hub.ts')),
  site: once(() => import('./site/site.ts')),
  ownName: once(() => import('./site/own-name.ts')),
  inheritance: once(() => import('./site/inheritance.ts')),
  mail: once(() => import('./mail.ts')),
  calls: once(() => import('./calls/connect.ts')),
  operatorRequests: once(() => import('./operating/requests.ts')),
  operatingAtHub: once(() => import('./operating/at-hub.ts')),
  operatedSite: once(() => import('./operating/at-site.ts')),
  hubMirrors: once(() => import('../mirrors/hub/serve.ts')),
  hubDocuments: once(() => import('../documents/at-hub.ts')),
  siteDocuments: once(() => import('../documents/at-site.ts')),
  unsentDocuments: once(() => import('../documents/unsent.ts')),
  siteMirror: once(() => import('../mirrors/site/site-mirror.ts')),
};

/** Loads all of it. A simulation does so before its time begins to run. */
export const loadLinks = (): Promise<unknown> => Promise.all(Object.values(lazyCode).map((load) => load()));
