package taskmanager

import "time"

// idleWait is how long a task with nothing due sleeps: it is woken by events, so any long time does.
const idleWait = time.Hour
