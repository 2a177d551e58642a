import type { Reporter, TestModule } from 'vitest/node';
import { type FileRecords, writeFiles } from './records.ts';

/** Returns a reporter for vitest that records each test file as it ends. `test/setup.ts` measures the processor time. */
export function recorder(check: string): Reporter {
  const records: FileRecords = {};
  return {
    onTestModuleEnd(file: TestModule): void {
      const { collectDuration, duration } = file.diagnostic();
      const errors = [file, ...file.children.allSuites()].flatMap((suite) => suite.errors());
      const failures = [
        ...errors.map(({ message }) => message),
        ...file.children.allTests('failed').map((test) => `${test.fullName}: ${test.result().errors?.[0]?.message}`),
      ];
      records[file.relativeModuleId] = {
        passed: file.state() === 'passed',
        cpu: file.meta().cpu ?? 0,
        wall: (collectDuration + duration) / 1000,
        failures: failures.map((failure) => `${file.relativeModuleId} > ${failure}`.replace(/\n.*/s, '')),
      };
      writeFiles(check, records);
    },
  };
}
