package web

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// labels are the actions, by their names in addresses.
var labels = map[string]string{"start": "Start", "stop": "Stop", "restart": "Restart", "rollback": "Roll back", "rollback-set": "Roll back",
	"drain": "Drain", "restore": "Restore"}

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
	if action == "drain" || action == "restore" {
		return v.caller.May(api.SetMachineCall.Allow)
	}
	return v.caller.May(api.ApplyCall.Allow)
}

// action is a command of clusterctl.
type action struct {
	Label, Target string
	Back          string   // the view of its target
	args, plan    []string // of the command, and of the one that shows its plan
	waits         bool     // the command would wait for the result, which the view shows instead
}

// actionOf reads the action from a request's address. No text of it becomes a flag or a pattern.
func (v *visit) actionOf() (action, error) {
	verb, target, to := v.PathValue("action"), v.PathValue("target"), v.URL.Query().Get("to")
	a := action{Label: labels[verb], Target: target, waits: verb != "restore"}
	if _, err := strconv.ParseUint(cmp.Or(to, "0"), 10, 64); err != nil || a.Label == "" {
		return a, api.NotFound("there is no such action")
	}
	switch verb {
	case "drain", "restore":
		m, all, err := v.machine(target)
		if err != nil {
			return a, err
		}
		name := string(m.ID)
		if !strings.ContainsFunc(m.Hostname, isSpecial) && !strings.HasPrefix(m.Hostname, "-") && !slices.ContainsFunc(all, func(other api.Machine) bool {
			return other.ID != m.ID && other.Hostname == m.Hostname
		}) {
			name = cmp.Or(m.Hostname, name)
		}
		a.Target, a.Back, a.args = output.MachineName(m), machineURL(m.ID), []string{"machine", verb, name}
		if verb == "restore" {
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

func isSpecial(c rune) bool {
	return !strings.ContainsRune("-_.", c) && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
}

// outcome is what a command has printed.
type outcome struct {
	Command, Text string
	Err           error
}

// outputMax is how many bytes of a command's output are shown.
const outputMax = 100 << 10

func (v *visit) command(args ...string) outcome {
	var out bytes.Buffer
	o := outcome{Command: commandLine(args), Err: v.run(v.Context(), v.client, args, &out)}
	if o.Text = out.String(); len(o.Text) > outputMax {
		o.Text = strings.ToValidUTF8(o.Text[:outputMax], "") + "\n… the command prints the rest\n"
	}
	return o
}

func commandLine(args []string) string {
	line := "clusterctl " + strings.Join(output.Map(args, phrase.ShellWord), " ")
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--set=") }) {
		return strings.Replace(line, " --set=", " --set ", 1) // as people write it
	}
	return line
}

// notes returns the command's notes and warnings, each after a line break.
func (o outcome) notes() (text string) {
	for line := range strings.Lines(o.Text) {
		if note, is := strings.CutPrefix(line, "clusterctl: "); is {
			text += "\n" + strings.TrimSpace(note)
		}
	}
	return text
}

func (o outcome) noAnswer() error {
	if api.IsUnanswered(o.Err) {
		return o.Err
	}
	return nil
}

type planPage struct {
	action
	Plan         outcome
	Command, URL string
	Allowed      bool
}

func openPlan(v *visit) func() (page, error) {
	return func() (page, error) {
		a, err := v.actionOf()
		if err != nil {
			return page{}, err
		}
		p := planPage{action: a, Plan: v.command(a.plan...), Command: commandLine(a.args), URL: v.URL.RequestURI(), Allowed: v.may(v.PathValue("action"))}
		return newPage(fmt.Sprintf("%s %s?", a.Label, a.Target), "plan.html", p), p.Plan.noAnswer()
	}
}

// act carries an action out.
func (s *site) act(w http.ResponseWriter, r *http.Request) {
	client, err := s.Sessions.Client(tokenOf(r))
	if err != nil {
		reply(w, answer{}, err)
		return
	}
	v := &visit{Request: r, client: client, run: s.Run}
	a, err := v.actionOf()
	if err != nil {
		reply(w, answer{}, err)
		return
	}
	args := a.args
	if a.waits {
		args = a.with("--no-block")
	}
	done := v.command(args...)
	reply(w, answer{Text: "Done: " + commandLine(a.args) + done.notes(), Next: a.Back}, done.Err)
}
