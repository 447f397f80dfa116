import { makeExitCertain } from '../certain-exit.ts';
import { runProgram } from '../command-line.ts';
import { createKvdProgram } from '../kvd/program.ts';
import { nodeVersionProblem } from '../node-version.ts';
import { ignoreBrokenPipes, processTerminal } from '../terminal.ts';

const problem = nodeVersionProblem(process.versions.node);
if (problem !== undefined) {
  process.stderr.write(`${problem}\n`);
  process.exit(1);
}
makeExitCertain();
ignoreBrokenPipes();
// Exit explicitly. A stopped node should leave no open handle, but a supervisor must not wait for a stray one.
process.exit(await runProgram(createKvdProgram(processTerminal, process.env), process.argv.slice(2), processTerminal));
