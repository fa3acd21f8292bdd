package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

// labels are the actions, by their names in addresses.
var labels = map[string]string{"start": "Start", "stop": "Stop", "restart": "Restart", "rollback": "Roll back", "rollback-set": "Roll back",
	"drain": "Drain", "restore": "Restore", "uncordon": "Uncordon"}

type actionLink struct{ Label, URL string }

// links returns the actions that the caller may take.
func (v *visit) links(target string, actions ...string) (links []actionLink) {
	for _, action := range actions {
		if v.may(action) {
			links = append(links, actionLink{labels[action], "/do/" + action + "/" + url.PathEscape(target)})
		}
	}
	return links
}

// may only hides buttons. The cluster checks each call.
func (v *visit) may(action string) bool {
	if action == "drain" || action == "restore" || action == "uncordon" {
		return v.caller.May(api.SetMachineCall.Allow)
	}
	return v.caller.May(api.ApplyCall.Allow)
}

// action is a command of clusterctl.
type action struct {
	Label, Target string
	Back          string   // the view of its target
	args, plan    []string // of the command, and of the one that shows its plan
	rollsBack     bool     // its plan exits with 0 only if there is nothing to do
}

// actionOf reads the action from a request's address. No text of it becomes a flag or a pattern.
func (v *visit) actionOf() (action, error) {
	verb, target, to := v.PathValue("action"), v.PathValue("target"), v.URL.Query().Get("to")
	a := action{Label: labels[verb], Target: target, rollsBack: verb == "rollback" || verb == "rollback-set"}
	if _, err := strconv.ParseUint(cmp.Or(to, "0"), 10, 64); err != nil || a.Label == "" {
		return a, api.NotFound("there is no such action")
	}
	switch verb {
	case "drain", "restore", "uncordon":
		m, all, err := v.machine(target)
		if err != nil {
			return a, err
		}
		name := uniqueName(m, all)
		a.Target, a.Back, a.args = output.MachineName(m), machineURL(m.ID), []string{"machine", verb, name}
		if verb != "drain" {
			a.plan = []string{"simulate", "--uncordon", name}
		}
	case "rollback-set":
		a.Back, a.args = appURL(target), append([]string{"rollback", "--set=" + target}, strings.Fields(to)...)
	default:
		name, err := unit.ParseName(target)
		if err != nil {
			return a, api.NotFound("%v", err)
		}
		if a.Target, a.Back, a.args = short(name), unitURL(name), []string{verb, target}; target[0] == '-' {
			a.args = []string{verb, "--", target}
		}
	}
	if a.plan == nil {
		a.plan = a.with("--dry-run")
	}
	return a, nil
}

// with returns the command with a flag.
func (a action) with(flag string) []string {
	if i := slices.Index(a.args, "--"); i >= 0 {
		return slices.Insert(slices.Clone(a.args), i, flag)
	}
	return append(slices.Clone(a.args), flag)
}

type planPage struct {
	action
	Plan     outcome
	Command  string
	Allowed  bool
	Needless bool // the action would change nothing
}

func openPlan(v *visit) func() (page, error) {
	return func() (page, error) {
		a, err := v.actionOf()
		if err != nil {
			return page{}, err
		}
		p := planPage{action: a, Plan: v.command(a.plan...), Command: commandLine(a.args)}
		p.Allowed = v.may(v.PathValue("action"))
		p.Needless = a.rollsBack && p.Plan.Exit == 0
		return newPage(fmt.Sprintf("%s %s?", a.Label, a.Target), "plan.html", p), p.Plan.noAnswer()
	}
}

// leaveGrace is how long a command goes on without its browser, so that leaving a view cuts no change in two.
const leaveGrace = 30 * time.Second

type resultPage struct {
	action
	outcome
	Is overview.State
}

// act carries an action out. It answers with views of the command's output, the last one with its verdict.
func (s *site) act(w http.ResponseWriter, r *http.Request) {
	v, err := s.newVisit(w, r)
	var a action
	if err == nil {
		a, err = v.actionOf()
	}
	if err != nil {
		reply(w, answer{}, err)
		return
	}
	w.Header().Set("Content-Type", mediaEvents)
	s.streams.Add(1)
	defer s.streams.Add(-1)
	show := func(o outcome, is overview.State) {
		title := fmt.Sprintf("%s %s: %s", a.Label, a.Target, is.Word)
		send(v, "view", newPage(title, "result.html", resultPage{a, o, is}).render(v.caller))
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(r.Context()))
	defer stop()
	defer context.AfterFunc(r.Context(), func() { time.AfterFunc(leaveGrace, stop) })()
	out := transcript{written: v.redraw}
	ended := make(chan outcome, 1)
	go func() { ended <- v.runInto(ctx, &out, a.args) }()
	for {
		show(outcome{Command: commandLine(a.args), Text: out.String()}, overview.State{Word: "Working", Grade: overview.Busy})
		time.Sleep(drawPause)
		select {
		case o := <-ended:
			show(o, o.verdict())
			send(v, "done", answer{})
			return
		case <-v.wake:
		case <-time.After(tick):
		}
	}
}
