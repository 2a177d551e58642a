/**
 * Loads the application's own copy of the OpenTelemetry API, because a newer API ignores the SDK of an older one.
 * The package is therefore an optional peer dependency, and is not bundled.
 */
export async function loadApi(): Promise<typeof import('@opentelemetry/api') | undefined> {
  // The try block also shows application bundlers that the module is optional.
  try {
    return await import('@opentelemetry/api');
  } catch {
    return undefined;
  }
}
