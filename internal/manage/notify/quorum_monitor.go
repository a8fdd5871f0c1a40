package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/incident"
)

// Run watches this node's quorum and disk until ctx is canceled. Call it after Open.
func (n *Notifier) Run(ctx context.Context) {
	saved := n.loadQuorumLoss()
	for {
		status := n.cfg.Agent.QuorumStatus()
		n.updateQuorum(status)
		n.updateDisk(status.DiskFailure)
		saved = n.saveQuorumLoss(saved)
		if !clock.Sleep(ctx, quorumPollInterval) {
			return
		}
	}
}

// updateQuorum advances the tracker, logs the start and the end of a loss, and wakes the senders.
func (n *Notifier) updateQuorum(status QuorumStatus) {
	n.mu.Lock()
	wall := time.Now().Round(0)
	ended := n.quorum.update(status, n.cfg.Clock(), wall)
	loss := n.quorum.loss
	var toLog *incident.Change
	switch {
	case ended != nil:
		n.queueResolutions(ended)
		if ended.Logged {
			toLog = &incident.Change{Incident: ended.Incident, Transition: incident.Resolved}
		}
	case loss != nil && !loss.Logged && (loss.isDue(DefaultQuorumAlertDelay) || len(loss.Alerted) > 0):
		loss.Logged = true
		toLog = &incident.Change{Incident: loss.Incident, Transition: incident.Opened}
	}
	n.mu.Unlock()

	if toLog != nil {
		logTransition(n.cfg.Log, *toLog, wall)
	}
	if ended != nil || loss != nil {
		for _, s := range n.currentSenders() {
			clock.Wake(s.wake)
		}
	}
}

// queueResolutions queues the end of a loss for the receivers that got the alert. If that alert has silenced the
// leader, the receivers that could not be reached get the resolution too, because it is their only report of the
// outage. The caller holds mu.
func (n *Notifier) queueResolutions(loss *quorumLoss) {
	for _, s := range n.senders {
		r := s.receiver
		if slices.Contains(loss.Alerted, r.Name) || loss.replacesLeaderAlert() && r.wantsIncident(loss.Incident) {
			queued := append(n.resolutions[r.Name], loss.Incident)
			n.resolutions[r.Name] = queued[:min(len(queued), maxWaiting)]
		}
	}
}

// nextResolution returns the oldest resolution of a quorum alert that a receiver has not got yet.
func (n *Notifier) nextResolution(receiver string) (incident.Incident, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if queued := n.resolutions[receiver]; len(queued) > 0 {
		return queued[0], true
	}
	return incident.Incident{}, false
}

// removeResolution removes a resolution that nextResolution has returned.
func (n *Notifier) removeResolution(receiver string, sent incident.Incident) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resolutions[receiver] = slices.DeleteFunc(n.resolutions[receiver],
		func(in incident.Incident) bool { return in.Since.Equal(sent.Since) })
}

// quorumAlert is an alert that is due for one receiver.
type quorumAlert struct {
	loss       *quorumLoss       // Only for markAlerted, because its content is guarded by Notifier.mu.
	incident   incident.Incident // A copy of the incident at the time the alert became due.
	ownsGroups bool
}

// dueQuorumAlert returns the alert that a receiver should get now, if any.
func (n *Notifier) dueQuorumAlert(r Receiver) (quorumAlert, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	loss := n.quorum.loss
	if loss == nil || !loss.isDue(r.QuorumAlertDelay) || slices.Contains(loss.Alerted, r.Name) || !r.wantsIncident(loss.Incident) {
		return quorumAlert{}, false
	}
	return quorumAlert{loss: loss, incident: loss.Incident, ownsGroups: n.quorum.ownsGroups}, true
}

// markAlerted records that a receiver has accepted the alert about a loss.
func (n *Notifier) markAlerted(loss *quorumLoss, receiver string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	loss.Alerted = append(loss.Alerted, receiver)
	isQueued := slices.ContainsFunc(n.resolutions[receiver],
		func(in incident.Incident) bool { return in.Since.Equal(loss.Incident.Since) })
	if loss.Incident.Resolved && !isQueued { // The loss has ended while the alert was being sent.
		n.resolutions[receiver] = append(n.resolutions[receiver], loss.Incident)
	}
}

// SentQuorumAlert returns the value of cluster.Report.SentQuorumAlert.
func (n *Notifier) SentQuorumAlert() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.quorum.silencesLeader(n.cfg.Clock())
}

// HandlesQuorumAlert reports whether this node has no quorum and has alerted a receiver, or is an owner that is about
// to. Another node that can reach this one then need not send an alert of its own.
func (n *Notifier) HandlesQuorumAlert(receiver string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	loss := n.quorum.loss
	if loss == nil || !loss.leaderless.isRunning() {
		return false
	}
	canSend := slices.ContainsFunc(n.senders, func(s *sender) bool {
		return s.receiver.Name == receiver && !s.delivery.isFailing()
	})
	return slices.Contains(loss.Alerted, receiver) || n.quorum.ownsGroups && canSend
}

// loadQuorumLoss resumes the loss about which the previous process sent an alert. It returns the content of the file.
func (n *Notifier) loadQuorumLoss() string {
	content, err := fsutil.ReadFile(n.cfg.QuorumAlertFile)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	var loss quorumLoss
	if err == nil {
		err = json.Unmarshal(content, &loss)
	}
	if err != nil {
		n.cfg.Log.Warn("failed to load the quorum alert of the previous agent; it will not be resolved", "err", err)
		return string(content)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.quorum.loss = &loss
	return string(content)
}

// saveQuorumLoss keeps the file equal to the loss that awaits its resolution. previous is the result of the last call.
// A failure is not retried, because the file matters only if the agent restarts during this loss.
func (n *Notifier) saveQuorumLoss(previous string) string {
	var content []byte
	var err error
	n.mu.Lock()
	if loss := n.quorum.loss; loss != nil && len(loss.Alerted) > 0 {
		content, err = json.Marshal(loss)
	}
	n.mu.Unlock()
	switch {
	case err != nil, string(content) == previous:
	case content == nil:
		err = fsutil.Remove(n.cfg.QuorumAlertFile)
	default:
		err = fsutil.WritePrivateFile(n.cfg.QuorumAlertFile, content)
	}
	if err != nil {
		n.cfg.Log.Warn("failed to save the state of the quorum alert", "err", err)
	}
	return string(content)
}
