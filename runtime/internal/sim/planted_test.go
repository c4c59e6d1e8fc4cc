//go:build planted || lint

package sim_test

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/sim"
)

// plantedSeeds is within how many seeds each planted bug must be found.
const plantedSeeds = 2000

// hunt says how a planted bug is found.
type hunt struct {
	check      string // other checks may find it too
	with, only string // as in sim.Options
	// first is a seed that has found a rare bug. The search wraps around, so an outdated one only costs time.
	first uint64
}

var hunts = map[planted.Bug]hunt{
	planted.FenceOff:                          {check: "fence"},
	planted.AcknowledgeBeforeSync:             {check: "durable"},
	planted.ManifestBeforeAllAcknowledgements: {check: "cut", only: "inputs,calls,losses"},
	planted.MarkerOutsideTheTransaction:       {check: "history"},
	planted.MarkerReadBeforeFencing:           {check: "history"},
	planted.VanishedLaneForgotten:             {check: "liveness"},
	planted.EpochNumberReused:                 {check: "attempt"},
	planted.BarrierBehindQueuedOutput:         {check: "cut"},
	planted.ReplyBeforeCommit:                 {check: "commit"},
	planted.DeltaDroppedAfterFailedCheckpoint: {check: "cut"},
	planted.InFlightNotRecorded:               {check: "cut"},
	planted.OlderOutboxSkipped:                {check: "liveness"},
	planted.IdempotencyOutsideTheEpoch:        {check: "cut"},
	planted.OldFrameAccepted:                  {check: "cut"},
	planted.FoldRacesDelta:                    {check: "cut"},
	planted.SharedFileDropped:                 {check: "cut"},
	planted.PublishedBeforeCommit:             {check: "commit"},
	planted.UnacknowledgedForgotten:           {check: "liveness", with: "copies"},
	planted.CancelAwaitsOneLane:               {check: "rest", with: "cancels"},
	planted.UnacknowledgedCalledSent:          {check: "copies", only: "inputs,copies,cancels,kills,deploys,brokerFaults"},
	planted.RepeatTakenForEpoch:               {check: "commit", with: "takeovers"},
	planted.TriggerUsedTwice:                  {check: "liveness", with: "takeovers"},
	planted.OldLeaderObeyed:                   {check: "liveness", only: "inputs,calls,takeovers,scales,cancels"},
	planted.BarrierAfterFirstSeal:             {check: "cut"},
	planted.StampDoesNotSeal:                  {check: "cut"},
	planted.NextEpochRecorded:                 {check: "cut"},
	planted.LoanNotRepaid:                     {check: "liveness"},
	planted.SavepointBeforeItsOutput:          {check: "savepoint", with: "saves"},
	planted.SavepointWithoutMessages:          {check: "savepoint", with: "saves"},
	planted.KeptStateOfAnotherEpoch:           {check: "restore"},
	planted.ErasureForgotten:                  {check: "rewrite", with: "erasures"},
	planted.PatchNotLoaded:                    {check: "restore", with: "erasures"},
	planted.ChangesNotTakenBack:               {check: "restore"},
	planted.SlotGivenTwice:                    {check: "slots"},
	planted.SlotGroupIgnored:                  {check: "groups"},
	planted.DelayFromEventTime:                {check: "timers", with: "orders"},
	planted.AlarmsNotRestored:                 {check: "liveness", with: "orders"},
	planted.SentTimerStays:                    {check: "timers", with: "orders"},
	planted.ParkedNotInTheEpoch:               {check: "liveness", with: "orders"},
	planted.FailureHoldsOthers:                {check: "poison", with: "orders"},
	planted.FailureOvertaken:                  {check: "poison", with: "orders"},
	planted.RangesOverlap:                     {check: "owners"},
	planted.LastDeltaNotRestored:              {check: "restore"},
	planted.StateTypesNotCompared:             {check: "refusal", with: "misfits"},
	planted.ReadBeforeCommit:                  {check: "reads", with: "reads"},
	planted.TornManifestTaken:                 {check: "log", with: "tears"},
	planted.LaneChangedWhileOwing:             {check: "history", with: "slowLanes"},
	planted.WarmUpSkipsAnEpoch:                {check: "restore", with: "scales"},
	planted.AtMostOnceBeforeCommit:            {check: "at-most-once", with: "atMostOnce"},
	planted.AlignmentOutlastsBarrier:          {check: "liveness", with: "aligned"},
	planted.StandbyMissesADelta:               {check: "restore", with: "standbys"},
	planted.StaleStandbyPromoted:              {check: "restore", with: "standbys"},
	planted.WatermarkIgnoresChannels:          {check: "watermark", with: "samples"},
	planted.WatermarkIgnoresTimers:            {check: "watermark", with: "samples"},
	planted.CallBeforeCommit:                  {check: "services", with: "services"},
	planted.FinishedCallKept:                  {check: "services", with: "services"},
	planted.HeldRequestRunsAgain:              {check: "held", with: "holds"},
	planted.PaneRemovedEarly:                  {check: "windows", with: "windows"},
	planted.WatermarkIgnoresCalls:             {check: "windows", with: "windows,services"},
	planted.FailedRecordHasEffects:            {check: "steps", with: "steps"},
	planted.RemoteCallNotCaptured:             {check: "remote", with: "remotes"},
	planted.SleepIgnoresTimers:                {check: "sleep", with: "lulls"},
	planted.AbortedEpochNotCounted:            {check: "accounting", with: "storageFaults"},
	planted.DroppedCountsAsDelivered:          {check: "accounting", with: "steps"},
	planted.RetryMissesReply:                  {check: "held", with: "holds"},
	planted.LetterNotStored:                   {check: "letters", with: "redrives"},
	planted.RegroupLeavesTimers:               {check: "owners", with: "regroups,orders"},
	planted.KeyOutlivesTimeout:                {check: "payments", only: "inputs,shortMemory,decisions"},
	planted.KeyAgeFromLastSend:                {check: "payments", only: "inputs,shortMemory,decisions,shopRestarts"},
	planted.CalleeSavedFirst:                  {check: "job-calls", only: "inputs,bookings,backups,slowLanes,brokerFaults"},
	planted.UncommittedBytesLeak:              {check: "quota", only: "inputs,cacheRestarts,storageFaults"},
	planted.SweptNumberTaken:                  {check: "log", only: "inputs,calls,pauses"},
	planted.BarrierAheadOfItsTrigger:          {check: "cut", only: "inputs,calls,storageFaults,full,older,losses"},
	planted.TermWithoutClaim:                  {check: "rest", only: "inputs,pauses,cancels,storageFaults"},
	planted.NewJobsRecordDeleted:              {check: "history", only: "inputs,pauses,moves"},
}

func TestEveryPlantedBugIsFoundByAGeneralCheck(t *testing.T) {
	for bug := planted.None + 1; int(bug) < len(planted.Names); bug++ {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Plant(bug)
			defer planted.Plant(planted.None)
			h, listed := hunts[bug]
			if !listed {
				t.Fatal("the bug has no row in hunts")
			}
			others := map[string]int{}
			for n := range uint64(plantedSeeds) {
				seed := (max(h.first, 1)-1+n)%plantedSeeds + 1
				check, violation := h.run(t, seed)
				if check == h.check {
					t.Logf("seed %d, check %q: %.200s", seed, check, violation)
					planted.Plant(planted.None)
					if check, violation := h.run(t, seed); check != "" {
						t.Errorf("the seed also fails without the bug, by the check %q: %s", check, violation)
					}
					return
				}
				others[check]++
			}
			t.Errorf("the check %q does not find it; runs by check: %v", h.check, others)
		})
	}
}

// run makes the run of a seed. Bugs of the ResourceManager need one that places jobs.
func (h hunt) run(t *testing.T, seed uint64) (check, violation string) {
	t.Helper()
	if h.check == "slots" || h.check == "groups" {
		r := place(t, seed)
		return r.Check, r.Violation
	}
	r := simulate(t, seed, sim.Options{With: names(h.with), Only: names(h.only)})
	return r.Check, r.Violation
}

// TestARunOverKafkaThatFailsIsReducedToASeedThatReplays plants a bug that every call meets, so that it does not matter how kfake's goroutines go.
func TestARunOverKafkaThatFailsIsReducedToASeedThatReplays(t *testing.T) {
	planted.Plant(planted.ReplyBeforeCommit)
	defer planted.Plant(planted.None)
	const seed = 1
	failed := simulateOverKafka(t, seed, sim.Options{Only: []string{"inputs", "calls", "kills"}})
	if failed.Check != "commit" {
		t.Fatalf("check %q: %s", failed.Check, failed.Violation)
	}
	least, words := reduce(t, failed, 2)
	t.Log(words)
	if least == nil || least.Options.Broker != nil || !slices.Equal(least.Operations, []string{"calls"}) {
		t.Fatalf("reduced to %+v; want a seed with only calls", least)
	}
	if again := simulate(t, seed, least.Options); again.Trace != least.Trace || again.Check != failed.Check {
		t.Errorf("trace %x, check %q; again: trace %x, check %q", least.Trace, least.Check, again.Trace, again.Check)
	}
}
