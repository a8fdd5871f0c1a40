package admin

import (
	"context"
	"fmt"

	"hacluster/internal/api"
)

// notifyTest sends a test message, and says what the receivers answer.
func (b *Backend) notifyTest(ctx context.Context, w api.NotifyTestRequest) (api.Reply, error) {
	answers, err := b.Post.Test(ctx, w.Receiver)
	switch {
	case err != nil && w.Receiver == "":
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[notify]] to cluster.toml and apply it",
			"no receiver is configured")
	case err != nil:
		return api.Reply{}, api.Errorf(api.CodeNotFound, "the receivers are the [[notify]] tables of hactl config show",
			"there is no receiver %s", w.Receiver)
	}
	reply := api.Reply{Message: "sent from node " + b.Node, Target: b.Node}
	failed := 0
	for _, a := range answers {
		told := api.NotifyResult{Receiver: a.Receiver, Answer: a.Answer}
		if a.Err != nil {
			told.Fault = a.Err.Error()
			failed++
		}
		reply.Notified = append(reply.Notified, told)
	}
	if failed > 0 {
		reply.Message += fmt.Sprintf("; %d of %d did not take it", failed, len(answers))
	}
	return reply, nil
}
