import { makeExitCertain } from '../certain-exit.ts';
import { runProgram } from '../command-line.ts';
import { createKvdProgram } from '../kvd/program.ts';
import { ignoreBrokenPipes, outputWritten, processTerminal } from '../terminal.ts';

/** A server must stop even if nobody reads its log. */
const LOG_WAIT_MS = 2000;

makeExitCertain();
ignoreBrokenPipes();
const args = process.argv.slice(2);
const exitCode = await runProgram(createKvdProgram(processTerminal, process.env), args, processTerminal);
await outputWritten(args[0] === 'db' ? undefined : LOG_WAIT_MS);
// Exit explicitly. A stopped node should leave no open handle, but a supervisor must not wait for a stray one.
process.exit(exitCode);
