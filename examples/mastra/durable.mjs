// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Runs the agent with its tasks and conversations in the directory that DATA specifies.

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { LibSQLStore } from '@mastra/libsql';
import { serve } from './server.mjs';
import { SQLiteTaskStore } from './task-store.mjs';

const directory = process.env.DATA;
if (!directory) throw new Error('Set DATA to the directory for tasks and conversations.');
mkdirSync(directory, { recursive: true });

const taskStore = new SQLiteTaskStore(join(directory, 'tasks.db'));
taskStore.failRunningTasks();

await serve({
  storage: new LibSQLStore({ id: 'shop', url: pathToFileURL(join(directory, 'mastra.db')).href }),
  taskStore,
});
