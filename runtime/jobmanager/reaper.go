package jobmanager

import "time"

// tombstoneSweep is the interval between sweeps of deleted jobs.
const tombstoneSweep = time.Hour
