package admin

import (
	"context"
	"fmt"

	"hacluster/internal/api"
)

// sendTestNotification sends a test notification to one receiver or to all, and reports the result for each.
func (b *Backend) sendTestNotification(ctx context.Context, req api.NotifyTestRequest) (api.Reply, error) {
	answers, err := b.Notifier.SendTest(ctx, req.Receiver)
	switch {
	case err != nil && req.Receiver == "":
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[notify]] to cluster.toml and apply it",
			"no receiver is configured")
	case err != nil:
		return api.Reply{}, api.Errorf(api.CodeNotFound, "the receivers are the [[notify]] tables of hactl config show",
			"there is no receiver %s", req.Receiver)
	}
	reply := api.Reply{Message: "sent from node " + b.Node, Target: b.Node}
	failed := 0
	for _, a := range answers {
		result := api.NotifyResult{Receiver: a.Receiver, Answer: a.Response}
		if a.Err != nil {
			result.Fault = a.Err.Error()
			failed++
		}
		reply.Notified = append(reply.Notified, result)
	}
	if failed > 0 {
		reply.Message += fmt.Sprintf("; %d of %d did not take it", failed, len(answers))
	}
	return reply, nil
}
