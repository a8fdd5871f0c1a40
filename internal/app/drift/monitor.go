package drift

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// This file decides when a member compares its files, and turns the results into its report.

const (
	scanInterval = time.Minute
	// filesPerScanInterval is the number of unpacked files for which the scans wait another scanInterval. An idle member then
	// uses about the same processor time for any application.
	filesPerScanInterval = 15_000
	maxScanDelay         = 5 * time.Minute
	retryInterval        = 500 * time.Millisecond
	// settleDelay keeps a comparison from competing with a move or with the start of the agent.
	settleDelay = time.Second
	// minObservedInterval limits the comparisons that a service causes, for example by crashing again and again.
	minObservedInterval = 3 * time.Second
	// confirmingScans is the number of scans that must find a difference before it causes a warning. One scan may catch
	// an administrator who copies a file to one member after the other.
	confirmingScans = 2
	// failedScanThreshold is the number of consecutive failed scans that causes a warning. Single failures
	// are normal during a failover.
	failedScanThreshold = 3
	// These limits protect the heartbeats, because the service chooses the names of files.
	maxFilesInReport  = 3
	maxReportedLength = 300
	// The files that prevent a move have higher limits, so that one refusal names all files of a new standby.
	maxListedFiles = 20
	maxListedBytes = 1200
)

// An occasion changes whenever a group must be compared before the next scan.
type occasion struct {
	request, epoch, config, deployment uint64
	peers                              int
}

// A result is what this member last knew about its differences from another member. It is immutable.
type result struct {
	number uint64 // orders the comparisons by their beginning
	report cluster.FileComparison

	scans       map[string]int // by file that differs, the number of consecutive scans that have found it
	failedScans int
	scanError   string

	warning  []any               // the arguments of the incident files-differ, or nil
	outdated *incident.Condition // the incident owner-outdated, or nil
	oldJava  cluster.Obstacle    // see CheckJava
}

// listPeers returns the members with which this member compares the files of a group.
func (det *Detector) listPeers(st *cluster.State, group string) []string {
	policy, _ := st.Policy.Group(group)
	if !st.OwnsOrMayOwn(det.cfg.Node, policy) {
		return nil
	}
	return slices.DeleteFunc(st.Members(), func(node string) bool { return node == det.cfg.Node || !st.OwnsOrMayOwn(node, policy) })
}

// Observe starts the comparisons that a new state requires. It does not block.
func (det *Detector) Observe(st *cluster.State) {
	det.mu.Lock()
	defer det.mu.Unlock()
	for name, g := range det.groups {
		gs := st.Groups[name]
		now := occasion{request: gs.ConfirmationRequest.Number, epoch: gs.Epoch, config: det.configVersion, peers: len(st.Nodes)}
		if d := st.LatestDeployment(name); d != nil {
			now.deployment = d.Number
		}
		g.owner = gs.Owner
		if now == g.occasion {
			continue
		}

		isAwaited := now.request != g.occasion.request || now.deployment != g.occasion.deployment
		hasJustStarted := g.occasion == occasion{}
		if isAwaited && !hasJustStarted {
			g.isUrgent = true
		}
		g.occasion, g.isDue = now, true

		peers := det.listPeers(st, name)
		maps.DeleteFunc(g.results, func(node string, _ result) bool { return !slices.Contains(peers, node) })
		clock.Wake(det.groupsDue)
	}
}

// ObserveServices notes how the services fare according to this member's report, and starts a comparison if that may change
// the advice about a file. It does not block.
func (det *Detector) ObserveServices(st *cluster.State, report *cluster.Report, now time.Time) {
	det.mu.Lock()
	defer det.mu.Unlock()

	// The wall clock has been set if it has advanced by another amount than the monotonic clock.
	wall := now.Round(0)
	if step := wall.Sub(det.observedAt.Round(0)) - now.Sub(det.observedAt); !det.observedAt.IsZero() && step.Abs() > time.Second {
		for _, h := range det.histories {
			h.shiftTimes(step)
		}
	}
	det.observedAt = now

	for _, policy := range st.Policy.Groups {
		g, h := det.groups[policy.Name], det.histories[policy.Name]
		if g == nil || h == nil {
			continue
		}
		o, own := &h.Observed, report.Groups[g.name]
		hasChanged := o.observe(policy, st.Groups[g.name], g.node, own, wall)
		o.observeAccess(st.IsReportedUnreachable(g.name, g.node), wall)
		h.isDirty = h.isDirty || hasChanged
		g.member = cluster.MemberCondition{Service: o.service, NeedsManualCopy: isWindows,
			MissedMigration: st.FindMissedMigration(g.name, g.node, own.Archives) != nil}

		if o.isNew && now.Sub(g.comparedAt) >= minObservedInterval {
			o.isNew, g.comparedAt, g.isDue = false, now, true
			clock.Wake(det.groupsDue)
		}
	}
}

// Loop compares the files periodically and on the occasions that Observe finds, until ctx is canceled.
func (det *Detector) Loop(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { det.saveHistories(ctx) })
	tasks.Go(func() {
		for clock.Sleep(ctx, det.nextScanDelay()) {
			det.Scan(ctx)
		}
	})

	for {
		select {
		case <-ctx.Done():
			return
		case <-det.groupsDue:
		}

		st, _ := det.cfg.Cluster.State()
		for _, g := range det.listGroups() {
			det.mu.Lock()
			isDue, isUrgent := g.isDue, g.isUrgent
			g.isDue, g.isUrgent = false, false
			det.mu.Unlock()
			if !isDue {
				continue
			}

			// A member without others still has to know which of its files have worked. An error leaves the last result.
			peers := det.listPeers(&st, g.name)
			if len(peers) == 0 && st.Groups[g.name].Owner == det.cfg.Node {
				tasks.Go(func() { _, _ = det.readFiles(ctx, g, nil, maxPatience) })
			}

			// Each member has its own task, so that a dead member does not delay a move between two others.
			for _, peer := range peers {
				if isUrgent {
					tasks.Go(func() { det.refresh(ctx, g, peer, forOccasion) })
				} else {
					tasks.Go(func() { det.refreshWhenSettled(ctx, g, peer) })
				}
			}
		}
	}
}

// A comparisonQueue holds one running comparison and at most one that has not begun.
type comparisonQueue struct {
	turn      chan struct{} // semaphore
	hasWaiter atomic.Bool
}

// refreshWhenSettled compares a group with a member for an occasion that no command waits for. All occasions that arrive
// during one such comparison share the next one, so that they cannot form a queue in front of a switchover.
func (det *Detector) refreshWhenSettled(ctx context.Context, g *group, peer string) {
	det.mu.Lock()
	queue := g.queues[peer]
	if queue == nil {
		queue = &comparisonQueue{turn: make(chan struct{}, 1)}
		g.queues[peer] = queue
	}
	det.mu.Unlock()

	if queue.hasWaiter.Swap(true) {
		return
	}
	queue.turn <- struct{}{}
	defer func() { <-queue.turn }()
	isSettled := clock.Sleep(ctx, settleDelay)
	queue.hasWaiter.Store(false)
	if isSettled {
		det.refresh(ctx, g, peer, forOccasion)
	}
}

// nextScanDelay returns the time until the next scan. A planned move may be waiting for the scan after a failure.
func (det *Detector) nextScanDelay() time.Duration {
	det.mu.Lock()
	defer det.mu.Unlock()
	files := 0
	for _, g := range det.groups { // order-free: a sum
		files += g.checkedFiles
		for _, r := range g.results { // order-free: any failure counts
			if r.report.Error != "" {
				return scanInterval
			}
		}
	}
	return min(scanInterval*time.Duration(1+files/filesPerScanInterval), maxScanDelay)
}

// Compare compares the files of one group with those of another member now. An empty peer means the owner. While a member
// is hashing changed files, the result is its progress.
func (det *Detector) Compare(ctx context.Context, group, peer string) Report {
	st, _ := det.cfg.Cluster.State()
	g, peer := det.findGroup(group), cmp.Or(peer, st.Groups[group].Owner)
	if g == nil || !slices.Contains(det.listPeers(&st, group), peer) {
		return Report{}
	}
	return det.refresh(ctx, g, peer, forCaller)
}

// Scan compares all groups with all other members, and updates the warnings. It returns the differences from the owners.
func (det *Detector) Scan(ctx context.Context) (all Report) {
	for _, g := range det.listGroups() {
		st, _ := det.cfg.Cluster.State()
		owner := st.Groups[g.name].Owner

		var tasks sync.WaitGroup
		for _, peer := range det.listPeers(&st, g.name) {
			tasks.Go(func() {
				if report := det.refresh(ctx, g, peer, forScan); peer == owner {
					all.Add(report)
				}
			})
		}
		tasks.Wait()

		// A group without an owner causes no warning, but the caller must not conclude that its files are equal.
		if owner == "" && det.hasFiles(g) {
			all.Differences = append(all.Differences, Difference{Group: g.name, Node: det.cfg.Node, Kind: NotCompared,
				Why: "group " + g.name + " has no owner to compare with"})
		}
	}
	return all
}

// A purpose says who waits for a comparison.
type purpose int

const (
	forScan     purpose = iota // The next scan is soon enough for another attempt.
	forOccasion                // A planned move may wait for the member's report.
	forCaller                  // A command waits for the result, and shows the progress.
)

// waitingComparisons describes the comparisons with one member that wait for a reading.
type waitingComparisons struct {
	count    int
	progress cluster.FileProgress
}

// refresh compares a group with another member and stores the result.
func (det *Detector) refresh(ctx context.Context, g *group, peer string, why purpose) Report {
	st, _ := det.cfg.Cluster.State()
	request, isScan := st.Groups[g.name].ConfirmationRequest.Number, why == forScan
	det.mu.Lock()
	det.comparisons++
	number := det.comparisons
	det.mu.Unlock()

	var report Report
	var err error
	isWaiting := false
	for patience, giveUpAt := minPatience, time.Now().Add(cluster.FileComparisonTimeout); ; {
		report, err = det.compareWith(ctx, g, peer, patience)
		progress := findProgress(err)
		if !progress.IsReading() {
			// The failure must be reported before the leader stops waiting, which then could not name the cause.
			endsInTime := time.Until(giveUpAt) > retryInterval+patience && hasTimeFor(ctx, retryInterval)
			mayRetry := !isScan && isTemporary(err) && endsInTime
			if !mayRetry || !clock.Sleep(ctx, retryInterval) {
				break
			}
			continue
		}

		// The progress stays in the report until the result takes its place. The leader would take a gap for a hang.
		det.mu.Lock()
		waiting := g.waiting[peer]
		if !isWaiting {
			waiting.count, isWaiting = waiting.count+1, true
		}
		waiting.progress = progress
		g.waiting[peer] = waiting
		det.mu.Unlock()
		det.cfg.OnChange()

		isHashing := progress.ReadMB > 0
		if isHashing {
			patience, giveUpAt = minPatience, time.Now().Add(cluster.FileComparisonTimeout)
		} else {
			patience = min(2*patience, maxPatience)
		}
		st, _ := det.cfg.Cluster.State()
		isSuperseded := why == forOccasion && waiting.count > 1 && st.Groups[g.name].ConfirmationRequest.Number > request
		if isSuperseded || !hasTimeFor(ctx, 0) || why == forCaller && isHashing {
			break
		}
	}

	det.mu.Lock()
	if waiting := g.waiting[peer]; isWaiting {
		waiting.count--
		g.waiting[peer] = waiting
	}
	r := g.results[peer]
	switch {
	case number < r.number: // A later comparison has finished first.
	case findProgress(err).IsReading():
	case err == nil:
		r = summarize(report.Differences, r.scans, isScan)
		r.number, r.report.Request, r.report.Omitted = number, request, describeOmissions(report.Omitted)

	// The known differences probably still exist. After a failover, they are all that the new owner knows.
	case isScan:
		r.failedScans, r.scanError = r.failedScans+1, text.Abbreviate(err.Error(), maxReportedLength)
	case ctx.Err() == nil:
		r.report.Request, r.report.Error = max(request, r.report.Request), text.Abbreviate(err.Error(), maxReportedLength)
	}
	g.results[peer] = r
	det.mu.Unlock()
	det.cfg.OnChange()

	if err != nil {
		report.Differences = []Difference{{Group: g.name, Node: det.cfg.Node, Owner: peer, Kind: NotCompared, Why: err.Error(),
			Progress: findProgress(err)}}
	}
	return report
}

// Summarize returns what a member reports after a comparison with this result.
func (r Report) Summarize() cluster.FileComparison {
	summary := summarize(r.Differences, nil, false).report
	summary.Omitted = describeOmissions(r.Omitted)
	for _, d := range r.Differences {
		if d.Kind == NotCompared && d.Progress.IsReading() {
			summary.Progress = d.Progress
		} else if d.Kind == NotCompared {
			summary.Error = d.Why
		}
	}
	return summary
}

// describeOmissions returns FileComparison.Omitted.
func describeOmissions(all []Omission) (described []string) {
	for _, o := range all[:min(len(all), maxFilesInReport)] {
		described = append(described, o.String())
	}
	if len(all) > len(described) {
		described = append(described, "and more that `hactl config drift` lists")
	}
	return described
}

// summarize reduces the differences from one member to what the heartbeats carry.
func summarize(all []Difference, previousScans map[string]int, isScan bool) result {
	// The files that matter most come first, because only a few are named.
	rank := func(d Difference) int {
		isKnownChange := d.State.BlocksMove() && !d.MayBeIntended()
		return slices.Index([]bool{d.State == Expired, isKnownChange, d.State.BlocksMove(), d.State == Ahead, true}, true)
	}
	all = slices.SortedStableFunc(slices.Values(all), func(a, b Difference) int { return cmp.Compare(rank(a), rank(b)) })

	r := result{scans: map[string]int{}, oldJava: findOldJava(all)}
	var blocking, outdated []Difference
	var ahead, notLoaded, confirmed []string
	var behindNode, aheadNode, packagesNode, restarted, unpack string
	var replication cluster.ReplicationAdvice // for the owner
	for _, d := range all {
		if d.isBeingReplaced {
			continue
		}
		if d.State.BlocksMove() {
			blocking = append(blocking, d)
			r.report.IsExpired = r.report.IsExpired || d.State == Expired
			if d.wasServedByOwner && d.Remedy() != SyncBack && d.Remedy() != Mount {
				outdated = append(outdated, d)
			}
		}
		if _, isCounted := r.scans[d.File]; isCounted {
			continue
		}
		if d.Kind == NotLoaded {
			notLoaded, restarted = append(notLoaded, d.File), d.ID.Resource
		}

		r.scans[d.File] = previousScans[d.File]
		if isScan {
			r.scans[d.File]++
		}
		if r.scans[d.File] < confirmingScans {
			continue
		}
		confirmed = append(confirmed, d.File)
		switch remedy := d.Remedy(); {
		case d.State.BlocksMove():
			behindNode = d.Node
		case d.State == Ahead && remedy == SyncBack && !d.AwaitsOtherFiles:
			aheadNode, ahead = d.Node, append(ahead, d.File)
		case d.State == Ahead:
			aheadNode = d.Node
			if remedy == RenderReplication {
				replication = d.planReplication()
			}
		case remedy == UpdatePackages:
			packagesNode = d.Node
		case remedy == Unpack:
			unpack = abbreviateName(d.File)
		}
	}

	r.report.Advice, r.report.LacksServed = Advise(blocking), len(outdated) > 0
	r.report.Lacked, r.report.Own = summarizeChanges(all, fromOwner, quoteForReport), summarizeChanges(all, fromNode, quoteForReport)
	if len(outdated) > 0 {
		r.outdated = describeOutdated(outdated)
	}

	// A sync of other files may restart the service anyway.
	behind := listFiles(blocking)
	if len(behind) == 0 {
		behind, r.report.NeedsRestart = notLoaded, restarted
	}
	r.report.Behind, r.report.More = abbreviateFiles(behind, countListed(behind))
	if len(confirmed) > 0 {
		r.warning = append(describeFiles(confirmed), "owner", all[0].Owner, "behind", behindNode, "ahead", aheadNode, "packages", packagesNode,
			"restart", restarted)
		r.warning = append(r.warning, replication.Args()...)
		if unpack != "" {
			r.warning = append(r.warning, "unpack", unpack)
		}
		if isWindows {
			r.warning = append(r.warning, "copy_to", behindNode, "copy_from", aheadNode)
		} else {
			r.warning = append(r.warning, describeRemedies(all, r.report.Advice, behindNode, aheadNode, ahead)...)
		}
	}
	return r
}

// describeOutdated returns the incident owner-outdated for the files with which the other member has served users.
func describeOutdated(outdated []Difference) *incident.Condition {
	d, advice := outdated[0], Advise(outdated)
	args := slices.Concat(describeFiles(listFiles(outdated)), advice.Args(d.Owner, false))

	// The incident's own remedy is a sync, which the remedy of a cause replaces. It keeps a path for a leader that cannot word that
	// remedy, because a sync without paths would replace all newer files.
	var cause catalog.Message
	if advice.HasNoCopy {
		cause = catalog.New(catalog.NodeHasOlderFiles, append(args, "group", d.Group, "node", d.Node, "from", d.Owner)...)
		advice.Paths = quoteForReport([]string{d.File})
	}
	c := incident.New(catalog.OwnerOutdated, incident.Subject{Group: d.Group, Name: d.Owner}, append(args, "paths", advice.Paths)...)
	c.Cause = cause
	return &c
}

// describeRemedies returns the arguments of the commands in the incident files-differ. ahead lists the newer files of
// aheadNode that a sync can copy.
func describeRemedies(all []Difference, advice cluster.FileAdvice, behindNode, aheadNode string, ahead []string) (args []any) {
	// A file that has always differed blocks nothing, but its warning needs a remedy too.
	if i := slices.IndexFunc(all, func(d Difference) bool { return d.State == Inherited }); i >= 0 && behindNode == "" {
		advice, behindNode = Advise(all[i:i+1]), all[i].Node
	}
	if behindNode != "" {
		args = advice.Args(all[0].Owner, true)
		if advice.Paths == "" && !advice.HasNoCopy {
			args = append(args, "sync_to", behindNode)
		}
	}

	// Without paths, --from would also replace the files that may differ on purpose.
	if paths := quoteForReport(ahead); paths != "" {
		return append(args, "ahead_paths", paths)
	}
	if behindNode == "" && len(ahead) > 0 {
		return append(args, "sync_from", aheadNode)
	}
	return args
}

// listFiles names each file once. The differences of one file must be adjacent.
func listFiles(differences []Difference) (files []string) {
	for _, d := range differences {
		files = append(files, d.File)
	}
	return slices.Compact(files)
}

func abbreviateFiles(files []string, limit int) (first []string, more int) {
	for _, file := range files[:min(len(files), limit)] {
		first = append(first, abbreviateName(file))
	}
	return first, len(files) - len(first)
}

// abbreviateName makes a name that the service has chosen fit for a message.
func abbreviateName(name string) string {
	return text.Abbreviate(text.WithoutBackticks(name), maxReportedLength)
}

// describeFiles returns the arguments "files" and "more" of an incident.
func describeFiles(files []string) []any {
	first, more := abbreviateFiles(files, maxFilesInReport)
	if more == 0 {
		return []any{"files", first}
	}
	return []any{"files", first, "more", strconv.Itoa(more)}
}

// FileReport returns the changes that this member lacks in a group.
func (det *Detector) FileReport(group string) cluster.FileReport {
	det.mu.Lock()
	defer det.mu.Unlock()
	g := det.groups[group]
	if g == nil {
		return cluster.FileReport{}
	}

	report := cluster.FileReport{IsCompared: true, NeedsManualCopy: isWindows, Member: g.member, UpdatedPrograms: g.updatedPrograms,
		Peers: map[string]cluster.FileComparison{}}
	for peer, r := range g.results {
		report.Peers[peer] = r.report
	}
	for peer, waiting := range g.waiting {
		if c := report.Peers[peer]; waiting.count > 0 {
			c.Progress = waiting.progress
			report.Peers[peer] = c
		}
	}
	return report
}

// Conditions describes the groups whose files differ from the owner's or cannot be compared, and those that this member
// owns with outdated files.
func (det *Detector) Conditions() (all []incident.Condition) {
	groups := det.listGroups()
	det.mu.Lock()
	defer det.mu.Unlock()
	for _, g := range groups {
		subject := incident.Subject{Group: g.name}
		withOwner := g.results[g.owner]
		if withOwner.failedScans >= failedScanThreshold {
			all = append(all, incident.New(catalog.FilesNotCompared, subject, "error", withOwner.scanError))
		}
		if withOwner.warning != nil {
			all = append(all, incident.New(catalog.FilesDiffer, subject, withOwner.warning...))
		}

		if g.owner != det.cfg.Node {
			continue
		}
		for _, peer := range slices.Sorted(maps.Keys(g.results)) {
			if c := g.results[peer].outdated; c != nil {
				all = append(all, *c)
			}
		}
	}
	return all
}
