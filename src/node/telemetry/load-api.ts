/**
 * Loads the application's own copy of the OpenTelemetry API, because a newer API ignores the SDK of an older one.
 * The package is therefore a peer dependency, with a wide range.
 */
export const loadApi = (): Promise<typeof import('@opentelemetry/api') | undefined> => import('@opentelemetry/api');
