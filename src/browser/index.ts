/** The entry point for pages. Most pages join a mesh, so it preloads that code before the first `createMesh`. */
import('./node/site/on-site.ts').catch(() => undefined); // `createMesh` reports a failure.

export * from '../index.ts';
