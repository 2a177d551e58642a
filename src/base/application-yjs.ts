/**
 * Yjs has one build for `import` and another for `require`, and the types of one do not work in the documents of the
 * other. So a `Y.Doc` that the application gets must come from the build that it uses. Only encoded updates pass
 * between that document and those that Quorate keeps to itself.
 */

interface LoadedModule {
  readonly filename: string;
  readonly children?: readonly LoadedModule[];
  readonly exports: unknown;
}

/** What this file needs of `process`. A page has none of it, or only a part. */
interface Runtime {
  readonly execPath?: string;
  getBuiltinModule?(name: 'node:module'): {
    createRequire(from: string): { readonly cache: Record<string, LoadedModule | undefined> };
  };
}

function requiredModules(): LoadedModule[] {
  const runtime: Runtime | undefined = Reflect.get(globalThis, 'process');
  if (runtime?.execPath === undefined || runtime.getBuiltinModule === undefined) return [];
  const { cache } = runtime.getBuiltinModule('node:module').createRequire(runtime.execPath);
  return Object.values(cache).filter((module) => module !== undefined);
}

const isYjs = ({ filename }: LoadedModule): boolean => /[\\/]yjs[\\/]dist[\\/]yjs\.cjs$/.test(filename);
const isInPackage = ({ filename }: LoadedModule): boolean => /[\\/]node_modules[\\/]/.test(filename);

/** Returns the Yjs that the application's own code has required, or else `imported`. */
export function applicationYjs<Yjs>(imported: Yjs): Yjs {
  const modules = requiredModules();
  const isOfApplication = (yjs: LoadedModule): boolean => {
    // An ES module that has called `createRequire` is not among the parents. Tools may add entries without children.
    const parents = modules.filter(({ children }) => children?.includes(yjs));
    return parents.length === 0 || !parents.every(isInPackage);
  };
  return (modules.filter(isYjs).find(isOfApplication)?.exports as Yjs | undefined) ?? imported;
}
