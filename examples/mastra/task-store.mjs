// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

import { randomUUID } from 'node:crypto';
import { DatabaseSync } from 'node:sqlite';
import { InMemoryTaskStore } from '@mastra/server/a2a/store';

/**
 * Keeps A2A tasks in SQLite. @mastra/server 1.82.0 has only an in-memory store, so this class replaces that store's
 * private map, and inherits its handling of concurrent updates.
 */
export class SQLiteTaskStore extends InMemoryTaskStore {
  constructor(path) {
    super();
    if (!(this.store instanceof Map)) throw new Error("SQLiteTaskStore doesn't support this version of Mastra.");
    this.store = new TaskTable(path);
  }

  /**
   * Fails the tasks that the previous process left running. Nothing resumes them, so their callers would wait forever.
   * Call it before serving, while no other process works on these tasks.
   */
  failRunningTasks() {
    const text = 'The agent restarted while this task was running. Its tools may have run.';

    for (const [key, task] of this.store.entries()) {
      if (!['submitted', 'working'].includes(task.status.state)) continue;

      const message = { kind: 'message', messageId: randomUUID(), role: 'agent', parts: [{ kind: 'text', text }] };
      this.store.set(key, { ...task, status: { state: 'failed', timestamp: new Date().toISOString(), message } });
    }
  }
}

/** The methods of Map that Mastra uses. They must be synchronous, or two replies could resume the same run. */
class TaskTable {
  #db;

  constructor(path) {
    this.#db = new DatabaseSync(path, { timeout: 5000 });
    this.#db.exec('CREATE TABLE IF NOT EXISTS tasks (key TEXT PRIMARY KEY, task TEXT NOT NULL)');
  }

  get(key) {
    const row = this.#db.prepare('SELECT task FROM tasks WHERE key = ?').get(key);
    return row && JSON.parse(row.task);
  }

  set(key, task) {
    this.#db
      .prepare('INSERT INTO tasks VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET task = excluded.task')
      .run(key, JSON.stringify(task));
  }

  // Mastra pages its task list by offset, so the order has to be stable.
  entries() {
    const rows = this.#db.prepare('SELECT key, task FROM tasks ORDER BY rowid').all();
    return rows.map(({ key, task }) => [key, JSON.parse(task)]);
  }
}
