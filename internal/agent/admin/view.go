package admin

import (
	"time"

	"hacluster/internal/manage/api"
)

// View returns the input of the scheduler as this node knows it, for forecasts. It omits the events and
// everything that may contain secrets.
func (b *Backend) View() api.View {
	st, now := b.Raft.State(), b.Clock()
	st.Events, st.Tokens, st.Users, st.ConfigText, st.PreviousConfigs = nil, nil, nil, "", nil
	st.SignOuts = nil
	st.Deployments = api.HideChecksums(st.Deployments...)
	if st.Rolling != nil {
		st.Rolling = new(api.HideArguments(*st.Rolling))
	}
	out := api.View{State: st, Leader: b.Raft.Leader(), Timing: b.Timing(), At: time.Now(),
		Nodes: map[string]api.NodeView{}}
	view, _ := b.Controller.View()
	for name, n := range view.Nodes {
		age := now.Sub(n.LastSeen)
		if n.LastSeen.IsZero() {
			age = -1
		}
		out.Nodes[name] = api.NodeView{LastSeen: age, Report: n.Report}
	}
	return out
}
