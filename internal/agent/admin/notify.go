package admin

import (
	"context"
	"fmt"

	"hacluster/internal/manage/api"
)

// sendTestNotification sends a test notification to one receiver or to all, and reports the result for each.
func (b *Backend) sendTestNotification(ctx context.Context, req api.NotifyTestRequest) (api.Reply, error) {
	answers, err := b.Notifier.SendTest(ctx, req.Receiver)
	switch {
	case err != nil && req.Receiver == "":
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[notify]] table to cluster.toml and run `hactl apply`",
			"no notification receiver is configured")
	case err != nil:
		return api.Reply{}, api.Errorf(api.CodeNotFound, "run `hactl config show` to see the receivers in the [[notify]] tables",
			"notification receiver %q does not exist", req.Receiver)
	}
	reply := api.Reply{Message: "sent from node " + b.Node, Target: b.Node}
	failed := 0
	for _, a := range answers {
		result := api.NotifyResult{Receiver: a.Receiver, Response: a.Response}
		if a.Err != nil {
			result.Error = a.Err.Error()
			failed++
		}
		reply.Notified = append(reply.Notified, result)
	}
	if failed > 0 {
		reply.Message += fmt.Sprintf("; delivery failed for %d of %d receivers", failed, len(answers))
	}
	return reply, nil
}
