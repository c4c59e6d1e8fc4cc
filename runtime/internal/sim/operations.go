package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// operation is something that a run can do, or a setting that it can have. Only name and percent
// are required.
type operation struct {
	name    string
	percent int // of the runs that could have it; of two that exclude each other, the rarer one wins

	needs    []string // it is drawn only if these are enabled
	excludes []string // operations whose checks cannot describe a run that has both
	ownModel bool     // it needs the simulated broker, and not a Broker

	// do performs the operation once. If that is not possible yet it returns false, and is tried again.
	do      func(*world) bool
	times   [2]int // the least and the most calls of do in a run
	weight  int    // above 1, its calls tend to come before those of other operations
	offline bool   // do needs no process, so it also happens during an outage

	job *sideJob // runs beside the job "sim"

	prepare   func(*plan, *rand.Rand)         // draws settings, after those of the rows above
	functions func(*world) runtimetest.Module // are added to the job's first module
	configure func(*world, *functions.Job)    // changes every version of the job
	calm      func(*world)                    // runs when the faults have ended
	complete  func(*world) bool               // reports whether all expected results have come
	judge     func(*world)                    // checks the run after the job has stopped

	paths []string // arguments of world.reach that many runs with the operation must pass
}

// operations returns the table from which every run is drawn.
func operations() []operation {
	return slices.Concat(workloads(), userOperations(), sideOperations(), shopOperations(), walletOperations(), faults(), settings())
}

func workloads() []operation {
	return []operation{
		{name: "inputs", percent: 100, times: [2]int{4, maxInputs}, do: onceRunning((*world).produceInput), offline: true, paths: []string{"epoch", "compaction"}},
		{name: "calls", percent: 85, times: [2]int{1, maxCalls}, do: always((*world).request)},
		{name: "orders", percent: 25, times: [2]int{2, maxOrders}, do: onceRunning((*world).produceOrder), offline: true, prepare: (*plan).prepareOrders,
			functions: (*world).clerkFunctions, paths: []string{"delayed message", "dead letter"}},
		{name: "samples", percent: 14, times: [2]int{3, 12}, do: always((*world).produceSamples), offline: true, prepare: (*plan).prepareSamples,
			excludes: []string{"orders", "latest", "parcels"}, ownModel: true,
			functions: (*world).eventTimeFunctions, configure: (*world).addSamples, calm: (*world).closePeriods, judge: (*world).judgeTotals},
		orderedOperation(),

		{name: "parcels", percent: 35, times: [2]int{2, 6}, do: always((*world).produceParcels), offline: true, prepare: (*plan).prepareParcels,
			excludes: []string{"latest"}, ownModel: true, configure: (*world).addParcels, calm: (*world).closeWindows, paths: []string{"timers"}},
		{name: "holds", percent: 65, needs: parcelsOnly, times: [2]int{1, 3}, do: always((*world).requestHeld), paths: []string{"held"}},
		{name: "lulls", percent: 50, needs: parcelsOnly, times: [2]int{1, 3}, do: always((*world).beginLull), paths: []string{"sleep"}},
		{name: "services", percent: 65, needs: parcelsOnly, paths: []string{"services"}},
		{name: "remotes", percent: 65, needs: parcelsOnly, paths: []string{"remote"}},
		{name: "partialResults", percent: 50, needs: []string{"remotes"}, paths: []string{"unfinished batch", "failure in a batch", "message ID"}},
		{name: "steps", percent: 65, needs: parcelsOnly, paths: []string{"steps"}},
		{name: "windows", percent: 65, needs: parcelsOnly, paths: []string{"windows"}},
		{name: "redrives", percent: 50, needs: []string{"windows"}, paths: []string{"letters"}},
		{name: "workflows", percent: 25, needs: parcelsOnly, paths: []string{"workflows"}},

		{name: "reads", percent: 12, times: [2]int{1, 6}, do: always((*world).read), paths: []string{"read"}},
		// Several subscribers would be answered in an order that no seed determines. A move to a
		// savepoint may take a count back, and a subscriber keeps the job awake.
		{name: "subscriber", percent: 6, times: [2]int{1, 1}, do: always((*world).startSubscriber), excludes: []string{"moves", "lulls"},
			paths: []string{"subscription update"}},
	}
}

func userOperations() []operation {
	return []operation{
		{name: "deploys", percent: 75, times: [2]int{1, 3}, do: (*world).deployAnother},
		{name: "scales", percent: 25, times: [2]int{2, 6}, do: (*world).scale},
		{name: "redeploys", percent: 20, times: [2]int{2, 6}, do: (*world).redeploy},
		{name: "misfits", percent: 12, times: [2]int{1, 2}, do: (*world).deployMisfit},
		{name: "cancels", percent: 33, times: [2]int{1, 3}, do: always((*world).planCancel)},
		{name: "saves", percent: 33, times: [2]int{1, 4}, do: (*world).save, paths: []string{"savepoint"}},
		{name: "moves", percent: 33, times: [2]int{1, 4}, do: (*world).beginMove},
		{name: "regroups", percent: 45, needs: []string{"moves"}, ownModel: true},

		// The excluded checks assume that nothing is ever repeated or forgotten.
		{name: "restores", percent: 11, times: [2]int{2, 5}, do: whenIdle((*world).restore), prepare: (*plan).prepareRestores, ownModel: true,
			excludes:  []string{"calls", "orders", "samples", "parcels", "reads", "subscriber", "moves", "copies", "latest", "older"},
			functions: accountFunctions, paths: []string{"restore"}},
		{name: "accounts", percent: 100, needs: []string{"restores"}, times: [2]int{4, maxAccounts}, do: whenIdle((*world).requestAccount), weight: 3},
		{name: "erasures", percent: 90, needs: []string{"accounts"}, times: [2]int{1, 4}, do: whenIdle((*world).erase), paths: []string{"erasure"}},
		{name: "diaries", percent: 50, needs: []string{"restores"}, times: [2]int{2, 4}, do: (*world).startDiary, weight: 3, prepare: (*plan).prepareDiaries,
			functions: diaryFunctions, paths: []string{"replay of a bad version"}},
	}
}

// heavy operations leave a run too few steps for a side job.
var heavy = []string{"parcels", "samples", "restores"}

// sideOperations concern the side jobs other than the shop.
func sideOperations() []operation {
	return []operation{
		{name: "runs", percent: 6, job: flows(), times: [2]int{4, 8}, do: onceEstablished((*world).startRun), offline: true, weight: 2,
			excludes: heavy, ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).runsComplete},
		{name: "releases", percent: 100, needs: []string{"runs"}, times: [2]int{2, 4}, do: whenIdle((*world).releaseFlows), paths: []string{"run kept its code", "run moved"}},
		{name: "lateCompatibility", percent: 30, needs: []string{"releases"}},
		// Weir refuses to accept fields during a rolling upgrade.
		{name: "renames", percent: 35, needs: []string{"releases"}, excludes: []string{"older"}, paths: []string{"rename accepted"}},

		{name: "invoices", percent: 6, job: invoices(), times: [2]int{4, 10}, do: onceEstablished((*world).issueInvoice), offline: true, weight: 3,
			excludes: heavy, ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).invoicesSettled},
		{name: "missedDeadlines", percent: 100, needs: []string{"invoices"}, times: [2]int{1, 2}, do: (*world).missDeadlines,
			paths: []string{"timer paid after an outage", "run paid after an outage", "timer expired after an outage", "run expired after an outage"}},
		{name: "invoiceRestarts", percent: 60, needs: []string{"invoices"}, times: [2]int{1, 4}, do: disturb(invoicesJob)},

		{name: "blobs", percent: 6, job: cache(), times: [2]int{8, 20}, do: (*world).writeSomeBlob, excludes: heavy, ownModel: true,
			prepare: (*plan).prepareSideJob, complete: (*world).cacheIdle, judge: (*world).judgeQuota, paths: []string{"write refused at the quota"}},
		{name: "cacheRestarts", percent: 70, needs: []string{"blobs"}, times: [2]int{1, 4}, do: disturb(cacheJob)},
		{name: "stateQuota", percent: 30, needs: []string{"blobs"}},

		{name: "drafts", percent: 5, job: drafts(), times: [2]int{8, 16}, do: (*world).writeDraft, weight: 2, excludes: append(slices.Clip(heavy), "older"), ownModel: true,
			prepare: (*plan).prepareSideJob, complete: (*world).draftsIdle, judge: (*world).judgeDrafts},
		{name: "draftPoints", percent: 100, needs: []string{"drafts"}, times: [2]int{3, 7}, do: whenIdle((*world).keepDrafts), paths: []string{"point gave way", "point compacted"}},
		{name: "draftRestarts", percent: 50, needs: []string{"drafts"}, times: [2]int{1, 3}, do: disturb(draftsJob)},

		// Weir refuses to drop, erase or purge while a process lacks those features.
		{name: "hoards", percent: 5, job: hoard(), times: [2]int{4, 10}, do: (*world).hoardItem, weight: 2, excludes: append(slices.Clip(heavy), "older"), ownModel: true,
			prepare: (*plan).prepareSideJob, complete: (*world).hoardIdle, judge: (*world).judgeWayOut,
			paths: []string{"over quota with state", "over quota with timers", "over quota with messages", "over quota with dead-letters", "purge left starts"}},
		{name: "hoardCopies", percent: 50, needs: []string{"hoards"}, times: [2]int{1, 4}, do: whenIdle((*world).copyHoard),
			paths: []string{"over quota with savepoints", "over quota with restore-points"}},
		{name: "hoardStateQuota", percent: 25, needs: []string{"hoards"}},
		{name: "hoardHistory", percent: 40, needs: []string{"hoards"}, paths: []string{"over quota with history"}},
		{name: "hoardRestarts", percent: 50, needs: []string{"hoards"}, times: [2]int{1, 3}, do: disturb(hoardJob)},

		// Weir refuses history while a process lacks that feature.
		{name: "tabs", percent: 6, job: tabs(), times: [2]int{3, 8}, do: onceEstablished((*world).produceTabItems), offline: true, weight: 2,
			excludes: append(slices.Clip(heavy), "older"), ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).tabsComplete,
			paths: []string{"failures counted in one entry", "history rotated"}},
		{name: "tabRestarts", percent: 60, needs: []string{"tabs"}, times: [2]int{1, 3}, do: disturb(tabsJob)},

		{name: "bursts", percent: 6, job: tickets(), times: [2]int{2, 4}, do: onceEstablished((*world).produceBurst), offline: true, weight: 2,
			excludes: heavy, ownModel: true, prepare: (*plan).prepareBursts, complete: (*world).ticketsComplete, paths: []string{"barrier in a large poll"}},
		{name: "ticketRestarts", percent: 50, needs: []string{"bursts"}, times: [2]int{1, 3}, do: disturb(ticketsJob)},

		{name: "readings", percent: 6, job: meterCounter(), times: [2]int{3, 8}, do: onceEstablished((*world).produceReadings), offline: true, weight: 2,
			excludes: heavy, ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).meterComplete, paths: []string{"delayed fetch"}},

		{name: "visits", percent: 6, job: nomad(), times: [2]int{4, 10}, do: (*world).visit, offline: true, weight: 2,
			excludes: append(slices.Clip(heavy), "older", "clusterLoss"), ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).nomadComplete},
		{name: "relocations", percent: 100, needs: []string{"visits"}, times: [2]int{1, 3}, do: (*world).relocate, paths: []string{"job on another cluster"}},
		{name: "nomadRestarts", percent: 50, needs: []string{"visits"}, times: [2]int{1, 3}, do: disturb(nomadJob)},

		{name: "entries", percent: 8, job: registry(), times: [2]int{4, 8}, do: onceEstablished((*world).enter), weight: 2,
			excludes: heavy, ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).registryComplete, judge: (*world).judgeRegistry},
		{name: "registryUndos", percent: 100, needs: []string{"entries"}, times: [2]int{1, 3}, do: (*world).undoRegistry,
			paths: []string{"requests kept their order", "timer waited for a held call", "timer waited for another key's call", "timer kept its place", "report named a key"}},
		{name: "registryRestarts", percent: 50, needs: []string{"entries"}, times: [2]int{1, 3}, do: disturb(registryJob)},

		{name: "stories", percent: 8, job: gazette(), times: [2]int{5, 12}, do: onceEstablished((*world).writeStory), offline: true, weight: 2,
			excludes: append(slices.Clip(heavy), "older"), ownModel: true, prepare: (*plan).prepareSideJob, complete: (*world).gazetteComplete, judge: (*world).judgeGazette},
		{name: "gazetteFixes", percent: 70, needs: []string{"stories"}, times: [2]int{1, 1}, do: (*world).fixGazette, weight: 2},
		{name: "gazetteUndos", percent: 100, needs: []string{"stories"}, times: [2]int{1, 4}, do: (*world).undoGazette, paths: []string{"restore that skips output"}},
		{name: "gazetteRestarts", percent: 50, needs: []string{"stories"}, times: [2]int{1, 3}, do: disturb(gazetteJob)},
	}
}

// shopOperations concern the side job "shop". The loss of the cluster ends a run, so it is their last row.
func shopOperations() []operation {
	return []operation{
		{name: "purchases", percent: 12, job: shop(), times: [2]int{4, 10}, do: onceEstablished((*world).producePurchase), offline: true, weight: 2,
			excludes: heavy, ownModel: true, prepare: (*plan).preparePurchases, complete: (*world).shopComplete},
		{name: "bookings", percent: 50, needs: shopOnly, job: books(), judge: (*world).judgeBooks, paths: []string{"booking"}},
		{name: "shopRestarts", percent: 40, needs: shopOnly, times: [2]int{1, 3}, do: disturb(shopJob, booksJob)},
		{name: "quotes", percent: 55, needs: shopOnly},
		{name: "shortMemory", percent: 60, needs: shopOnly, prepare: func(p *plan, r *rand.Rand) { p.remembersKeys = pick(r, 2*time.Second, 4*time.Second) }},
		{name: "paymentDeadlines", percent: 20, needs: shopOnly, excludes: []string{"noKeptInput"}, paths: []string{"purchase expired"}},
		{name: "undos", percent: 65, needs: shopOnly, times: [2]int{2, 5}, do: whenIdle((*world).undoShop), paths: []string{"undo with services", "repeated key recognized"}},
		{name: "noKeptInput", percent: 15, needs: []string{"undos"}, paths: []string{"payment repeated as planned"}},
		{name: "decisions", percent: 85, needs: []string{"undos"}, times: [2]int{2, 6}, do: whenIdle((*world).decideSome), paths: []string{
			"decided: send", "decided: complete", "decided: drop", "held as different", "held as unknown", "held as forgotten", "payment sent by an operator"}},
		{name: "reservations", percent: 35, needs: []string{"undos"}, excludes: []string{"noKeptInput", "paymentDeadlines"}, times: [2]int{2, 6},
			prepare: func(p *plan, _ *rand.Rand) { p.compatibility = functions.Release070 },
			do:      whenIdle((*world).decideAndAcknowledge), paths: []string{"undo acknowledged", "payment not made yet"}},
		{name: "rewinds", percent: 35, needs: shopOnly, times: [2]int{1, 3}, do: whenIdle((*world).rewindShop), paths: []string{"purchase read again", "new offsets acknowledged"}},
		{name: "backups", percent: 50, needs: shopOnly, times: [2]int{1, 6}, do: (*world).backUp, paths: []string{"backup"}},
		{name: "clusterLoss", percent: 50, needs: []string{"backups"}, judge: (*world).loseCluster, paths: []string{"restored backup", "backup holds calls"}},
	}
}

func faults() []operation {
	return []operation{
		{name: "kills", percent: 80, times: [2]int{1, 3}, do: always((*world).kill), paths: []string{"late frame"}},
		{name: "pauses", percent: 65, times: [2]int{1, 2}, do: (*world).pause},
		{name: "takeovers", percent: 33, times: [2]int{1, 6}, do: (*world).takeover},
		{name: "elections", percent: 25, needs: []string{"takeovers"}, paths: []string{"election", "rival before the first epoch"}},
		{name: "losses", percent: 35, times: [2]int{1, 4}, do: always((*world).loseOne),
			prepare: func(p *plan, r *rand.Rand) { p.taskManagers = 2 + r.IntN(2) }},
		{name: "outages", percent: 20, times: [2]int{1, 2}, do: (*world).outage, paths: []string{"input during an outage"}},
		{name: "full", percent: 33, times: [2]int{1, 2}, do: always((*world).fillDisk)},
		{name: "blinks", percent: 25, times: [2]int{1, 1}, do: always((*world).blink)},
		{name: "tears", percent: 15, needs: []string{"kills"}, times: [2]int{1, 3}, do: always((*world).tear),
			prepare: func(p *plan, _ *rand.Rand) { p.powerOff = 100 }, paths: []string{"torn file", "deletion taken back"}},
		{name: "storageFaults", percent: 50, prepare: func(p *plan, r *rand.Rand) { p.storageFaults = r.IntN(60) }},
		{name: "brokerFaults", percent: 50, prepare: func(p *plan, r *rand.Rand) { p.brokerFaults = r.IntN(150) }},
		{name: "externalFaults", percent: 50, needs: parcelsOnly, prepare: func(p *plan, r *rand.Rand) { p.externalFaults = r.IntN(400) }},
		{name: "lateWrites", percent: 7, ownModel: true, paths: []string{"late write after a sweep"}},
	}
}

func settings() []operation {
	return []operation{
		{name: "copies", percent: 55},
		{name: "atMostOnce", percent: 25, needs: []string{"copies"}, ownModel: true},
		{name: "aligned", percent: 12, prepare: func(p *plan, r *rand.Rand) {
			p.alignedTimeout = pick(r, time.Millisecond, 50*time.Millisecond, 5*time.Second)
		}},
		{name: "latest", percent: 36, prepare: func(p *plan, r *rand.Rand) { p.resolveTime = time.Duration(r.IntN(4000)) * time.Millisecond }},
		{name: "standbys", percent: 40, needs: []string{"losses"}, prepare: (*plan).prepareStandbys},
		{name: "sharedLane", percent: 33, prepare: func(p *plan, _ *rand.Rand) { p.little = 0 }},
		{name: "slowLanes", percent: 25, excludes: []string{"sharedLane"}, prepare: (*plan).prepareSlowLanes},
		{name: "restorePoints", percent: 10, prepare: func(p *plan, _ *rand.Rand) { p.points.Disabled = false }},
		{name: "history", percent: 10, excludes: []string{"older"}, configure: (*world).addHistory},
		{name: "shortHistory", percent: 50},
		{name: "remoteStorage", percent: 8},
		{name: "older", percent: 25, prepare: (*plan).prepareOlder},
	}
}

var parcelsOnly, shopOnly = []string{"parcels"}, []string{"purchases"}

// knownFailure is a combination of operations under which the product still breaks a promise.
type knownFailure struct {
	operations []string
}

// knownFailures are never drawn. Give a row a comment that says what fails, and delete it when the
// product is fixed. To see one fail, name its operations in Options.With.
var knownFailures = []knownFailure{}

// always adapts an operation that is possible at any time.
func always(do func(*world)) func(*world) bool {
	return func(w *world) bool {
		do(w)
		return true
	}
}

// onceEstablished postpones an operation until the jobs have run.
func onceEstablished(do func(*world)) func(*world) bool {
	return func(w *world) bool { return w.established() && always(do)(w) }
}

// whenIdle postpones an operation until the jobs have run, and the user is free.
func whenIdle(do func(*world)) func(*world) bool {
	return func(w *world) bool {
		return w.established() && w.idle() && always(do)(w)
	}
}
