package deployer

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/app/deploy"
	"hacluster/internal/core/cluster"
)

func TestOrderWaitsForStopAndIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(Config{State: func() cluster.State { return cluster.State{} },
			Node: "a", Log: slog.New(slog.DiscardHandler), Wake: func() {}, IsCurrent: func() bool { return false }})
		jobs := make(chan deploy.Action, 100)
		isFirst := true
		d.runJob = func(_ context.Context, job deploy.Job) (result deploy.Result, _ error) {
			jobs <- job.Action
			if isFirst {
				result.Error, isFirst = "disk full", false
			}
			return result, nil
		}
		go d.Run(t.Context())

		st := cluster.State{Rolling: &cluster.RollingRun{Deployment: &cluster.Deployment{Group: "web", Resource: "app"},
			Turns: []cluster.RollingTurn{{Node: "a", Step: cluster.RollingInstalling, Order: 7}}}}
		check := func(isStale bool, r cluster.ResourceReport, want cluster.InstallReport, wantJobs ...deploy.Action) {
			t.Helper()
			report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {Resources: map[string]cluster.ResourceReport{"app": r}}}}
			d.Sync(st, isStale, report)
			time.Sleep(retryInterval - time.Second)
			var ran []deploy.Action
			for len(jobs) > 0 {
				ran = append(ran, <-jobs)
			}
			if got := d.Sync(st, isStale, report); got != want || !slices.Equal(ran, wantJobs) {
				t.Fatalf("got %+v after the jobs %v", got, ran)
			}
		}

		stopped, none := cluster.ResourceReport{State: cluster.StateOffline}, cluster.InstallReport{}
		check(false, cluster.ResourceReport{}, none)
		check(false, cluster.ResourceReport{State: cluster.StateOfflinePending}, none)
		check(false, cluster.ResourceReport{State: cluster.StateFailed, MayStillRun: true}, none)
		check(true, stopped, none)
		check(false, stopped, cluster.InstallReport{Number: 7, Error: "disk full"}, deploy.Install)
		check(false, stopped, cluster.InstallReport{Number: 7}, deploy.Install)
		check(false, stopped, cluster.InstallReport{Number: 7})

		st.Rolling.Deployment.Reverts, st.Rolling.Turns[0].Order = true, 8
		check(false, stopped, cluster.InstallReport{Number: 8}, deploy.Revert)
		st.Rolling = nil
		check(false, stopped, none)
	})
}
