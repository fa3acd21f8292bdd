package journalcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const eventsHelp = `Print what happened to units and machines, by whom and why: changes that people made,
units placed, moved, started, failed or restarted, new versions kept or rolled back,
machines dead and alive again.

The control machines keep events for a year by default, apart from their journals.
A lost machine's last events come from a copy; see clusterctl help logging.`

// NewEvents builds the command events.
func NewEvents(p *cli.Program) *cobra.Command {
	var ask api.JournalRequest
	var format string
	cmd := &cobra.Command{
		Use:   "events [UNIT|MACHINE]...",
		Short: "Print what happened to units and machines, by whom and why",
		Long:  eventsHelp,
		Example: `  clusterctl events --since -1h
  clusterctl events --follow web m2`,
	}
	flags := cmd.Flags()
	flags.IntVarP(&ask.Lines, "lines", "n", 30, "how many of the last events to print; -1 is all")
	flags.BoolVarP(&ask.Follow, "follow", "f", false, "keep printing new events")
	flags.StringVarP(&ask.Since, "since", "S", "", "only events since this time, such as -1h or 03:00")
	flags.StringVarP(&ask.Until, "until", "U", "", "only events until this time")
	flags.StringVarP(&format, "output", "o", "text", "text, or json: a line for each event")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if format != "text" && format != "json" {
			return cli.UsageError("events: --output=%s is unknown; use text or json", format)
		}
		if ask.Lines < -1 {
			return cli.UsageError("events: --lines %d is negative; give a number, or -1 for all", ask.Lines)
		}
		if ask.Since+ask.Until != "" && !flags.Changed("lines") {
			ask.Lines = -1
		}
		if err := absolute(time.Now(), &ask.Since, &ask.Until); err != nil {
			return cli.UsageError("events: %v", err)
		}
		return WhileRead(cmd.Context(), p, func(ctx context.Context, client *api.Client) error {
			about, err := newEventQuery(ctx, p, client, args)
			if err != nil {
				return err
			}
			about.json, about.width, about.folds = format == "json", output.WidthOf(p.Stdout), true
			ask.Fields = about.fields
			some := false
			err = readEvents(ctx, p, client, ask, func(e event) error {
				some = true
				_, err := p.Stdout.Write(about.line(e))
				return err
			})
			if err == nil && !some && output.IsTerminal(p.Stdout) {
				p.Note("the control machines have no such event")
			}
			return err
		})
	}
	return cmd
}

// event is what an entry of a control machine's journal tells.
type event struct {
	Time     time.Time `json:"time"`
	Event    string    `json:"event"`
	Unit     string    `json:"unit,omitempty"`
	Machine  string    `json:"machine,omitempty"` // its id
	Hostname string    `json:"hostname,omitempty"`
	From     string    `json:"from,omitempty"` // the machine that a moved unit left
	Reason   string    `json:"reason,omitempty"`
	Who      string    `json:"who,omitempty"`
	Person   string    `json:"person,omitempty"` // who says that they used the account Who
	Why      string    `json:"why,omitempty"`
	What     string    `json:"what,omitempty"` // of a change: what was asked for

	unset     []string // the parts of What that name an option which was not given
	condition string   // of a machine; see registry.ConditionKey
	gap       string   // it is no event, but says which ones are missing; see journals.GapField
	// source and sourceName are the id and host name of the machine that logged it.
	source, sourceName string
}

// eventFields are those of journal entries that make an event.
var eventFields = []string{
	"EVENT", "UNIT", "MACHINE", "HOSTNAME", "LEAVES", "REASON", "STATE", "CONDITION", "WHO", "PERSON", "WHY",
}

const eventField = "CLUSTERD_" // begins the names of all fields of ours

// changeDetails is what follows the message itself: key=value, the value quoted or not.
var changeDetails = lazy.Regexp(` ([a-z_][a-z_-]*)=("(?:[^"\\]|\\.)*"|\S*)`)

// machineIDs finds what may be the id of a machine.
var machineIDs = lazy.Regexp(`\b[0-9a-f]{32}\b`)

// switches are the details that say nothing when they are false.
var switches = []string{"supersede", "take-over", "new-repository"}

// conditionOf returns the registry.ConditionKey of an archived event without that field, given its state.
func conditionOf(state string) string {
	switch {
	case state == "is ready":
		return registry.ConditionReady
	case strings.HasPrefix(state, "is dead"):
		return registry.ConditionDead
	}
	return ""
}

// eventOf reads an entry.
func eventOf(e api.JournalEntry) event {
	fields := entryFields{JournalEntry: e}
	_ = json.Unmarshal(e.JSON, &fields.of) // it was read before
	of := func(name string) string { return fields.text(eventField + name) }
	out := event{Time: e.Time, Event: of("EVENT"), Unit: of("UNIT"), Machine: of("MACHINE"), Hostname: of("HOSTNAME"),
		From: of("LEAVES"), Reason: cmp.Or(of("REASON"), of("STATE")), Who: of("WHO"), Why: of("WHY"),
		condition: cmp.Or(of("CONDITION"), conditionOf(of("STATE")))}
	out.source, out.sourceName = string(e.Machine), fields.text("_HOSTNAME")
	out.Person = of("PERSON")
	out.gap = fields.text(monitorcalls.GapField)
	message := fields.text("MESSAGE")
	at := len(message)
	if first := changeDetails().FindStringIndex(message); first != nil {
		at = first[0]
	}
	if out.What = message[:at]; out.Event != registry.EventChange {
		if out.Event == registry.EventMachine && out.Reason == "" {
			out.Reason = out.What // it is about all of them
		}
		out.What = ""
		return out
	}
	for _, d := range changeDetails().FindAllStringSubmatch(message[at:], -1) {
		switch d[1] {
		case "unit", "who", "person", "role", "from", "uid", "for", "why", "event":
		case "file":
			out.What += ", new text"
		case "target":
			out.What += ", to be " + d[2]
		case "change":
			out.What += ", " + unquoted(d[2])
		case "machine":
			if out.Unit != "" && out.What == registry.ChangeMove {
				out.What += " to " + out.Machine
			} else if out.Unit != "" {
				out.What += " on " + out.Machine
			}
		default:
			value := unquoted(d[2])
			part := ", " + d[1] + " " + value
			if out.What += part; value == "" || value == "false" && slices.Contains(switches, d[1]) {
				out.unset = append(out.unset, part)
			}
		}
	}
	return out
}

// unquoted returns a detail's value as it was before the log quoted it.
func unquoted(value string) string {
	if text, err := strconv.Unquote(value); err == nil && value[0] == '"' {
		return text
	}
	return value
}

// readEvents passes on events as they come. Each control machine reports a machine's
// state; a report that repeats the previous one is left out.
func readEvents(ctx context.Context, p *cli.Program, client *api.Client, ask api.JournalRequest, take func(event) error) error {
	ask.Units, ask.Control = []string{"clusterd.service"}, true
	ask.Show = []string{"MESSAGE", "_HOSTNAME"}
	for _, name := range eventFields {
		ask.Show = append(ask.Show, eventField+name)
	}
	states := map[string]string{}
	return readEntries(ctx, p, client, ask, func(e api.JournalEntry) error {
		got := eventOf(e)
		if got.gap != "" {
			p.Note("clusterctl: note: machine %s: %s", got.sourceName, got.gap)
			return nil
		}
		if got.Event == "" {
			return nil
		}
		if got.Event == registry.EventMachine {
			if states[got.Machine] == got.Reason {
				return nil
			}
			if states[got.Machine] = got.Reason; got.condition == registry.ConditionReady {
				got.Reason = "is alive"
			}
		}
		return take(got)
	})
}

// eventQuery is what events were asked for, and how they are printed.
type eventQuery struct {
	fields [][]string
	hosts  map[string]string // the machines' names, by their ids
	colour output.Colours
	width  int  // of a line; 0 or less: as long as it is
	folds  bool // a long line is wrapped, not cut
	json   bool
}

// newEventQuery finds the units and machines that arguments name. A unit may have been
// destroyed; an argument that is a machine's name means that machine.
func newEventQuery(ctx context.Context, p *cli.Program, client *api.Client, args []string) (*eventQuery, error) {
	about := &eventQuery{hosts: map[string]string{}, colour: p.Colours()}
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return nil, fmt.Errorf("events: %w", err)
	}
	for _, m := range list.Machines {
		about.hosts[string(m.ID)] = m.Hostname
	}
	kinds := output.Map(registry.Events(), func(kind string) string { return eventField + "EVENT=" + kind })
	var units, machines, left []string
	for _, arg := range args {
		if cli.IsGlob(arg) {
			found, err := cli.ResolveUnits(ctx, client, "events", []string{arg})
			if err != nil {
				return nil, err
			}
			for _, u := range found {
				units = append(units, eventField+"UNIT="+string(u.Name))
			}
			continue
		}
		if i := slices.IndexFunc(list.Machines, func(m api.Machine) bool { return cli.HasName(m, arg) || string(m.ID) == arg }); i >= 0 {
			m := list.Machines[i].ID
			machines = append(machines, eventField+"MACHINE="+string(m))
			left = append(left, eventField+"LEAVES="+string(m))
			continue
		}
		name, err := cli.ParseName(arg)
		if err != nil {
			return nil, cli.UsageError("events: %v", err)
		}
		units = append(units, eventField+"UNIT="+string(name))
	}
	for _, some := range [][]string{units, machines, left} {
		if len(some) > 0 {
			about.fields = append(about.fields, slices.Concat(kinds, some))
		}
	}
	if len(args) == 0 {
		about.fields = [][]string{kinds}
	}
	return about, nil
}

// host is what people call a machine; the person who asked for a change may have called it so.
func (a *eventQuery) host(id string) string {
	if name := a.hosts[id]; name != "" || len(id) < len("113f16a7...") {
		return cmp.Or(name, id)
	}
	return registry.MachineID(id).Short()
}

// line is an event as it is printed.
func (a *eventQuery) line(e event) []byte {
	if a.hosts[e.source] == "" && e.sourceName != "" { // it was removed
		a.hosts[e.source] = e.sourceName
	}
	if e.Machine != "" {
		e.Hostname = cmp.Or(e.Hostname, a.host(e.Machine))
	}
	if a.json {
		text, _ := json.Marshal(e) // it always has a JSON form
		return append(text, '\n')
	}
	subject, text := a.sentence(e)
	text = strings.Map(phrase.Printable, text)
	if room := a.width - len(time.Stamp) - len(subject) - 2; a.width > 0 && a.folds {
		text = fold(text, room, a.width-eventIndent, eventIndent)
	} else if a.width > 0 {
		text = output.CutTo(text, max(output.SentenceMin, room))
	}
	return fmt.Appendf(nil, "%s %s %s\n", e.Time.Local().Format("Jan 02 15:04:05"), a.colour.In(output.Bold, subject), a.colour.In(e.colour(), text))
}

func (e event) colour() string {
	if e.condition == registry.ConditionDead {
		return output.Red
	}
	return map[string]string{registry.EventFailed: output.Red, registry.EventFenced: output.Red, registry.EventTakenBack: output.Red, registry.EventPending: output.Orange, registry.EventRestarted: output.Orange, registry.EventOOM: output.Orange}[e.Event]
}

// eventIndent is the indent of an event's further lines: they start under its subject.
const eventIndent = len(time.Stamp) + 1

// fold breaks a text between words where lines are full: the first after so many characters,
// the others after width, following an indent.
func fold(text string, first, width, indent int) string {
	var out strings.Builder
	room := first
	for i, word := range strings.Split(text, " ") {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case length+1 > room && length <= width:
			out.WriteString("\n" + strings.Repeat(" ", indent))
			room = width
		default:
			out.WriteString(" ")
			room--
		}
		out.WriteString(word)
		room -= length
	}
	return out.String()
}

// eventVerbs are what is said of a unit and its machine.
var eventVerbs = map[string]string{
	registry.EventPlaced: "placed on %s", registry.EventTakenOff: "taken off %s", registry.EventUpdated: "updated on %s",
	registry.EventStarted: "started on %s", registry.EventStopped: "stopped on %s", registry.EventFailed: "failed on %s",
	registry.EventRestarted: "restarted by itself on %s", registry.EventHealth: "on %s", registry.EventOOM: "out of memory on %s",
	registry.EventSettled: "new version is well", registry.EventTakenBack: "new version rolled back", registry.EventPending: "pending",
	registry.EventDestroyed: "destroyed", registry.EventLeader: "leads the cluster", registry.EventInterrupted: "interrupted on %s",
	registry.EventFenced: "fenced on %s",
}

// sentence is an event in words: its subject, and what happened to it.
func (a *eventQuery) sentence(e event) (subject, text string) {
	subject = cmp.Or(strings.TrimSuffix(e.Unit, ".service"), e.Hostname, "cluster")
	switch e.Event {
	case registry.EventChange:
		text = e.What
		for _, part := range e.unset {
			text = strings.Replace(text, part, "", 1)
		}
		for _, kind := range []string{"unit ", "machine "} {
			text = strings.TrimPrefix(text, kind)
		}
		text = machineIDs().ReplaceAllStringFunc(text, func(id string) string { return cmp.Or(a.hosts[id], id) })
		if e.Machine != "" {
			text = strings.ReplaceAll(text, e.Machine, e.Hostname)
		}
		text += "; by " + e.Who
		if e.Person != "" {
			text += " (" + e.Person + ")"
		}
		if e.Why != "" {
			text += ": " + e.Why
		}
		return subject, text
	case registry.EventMachine, registry.EventRelease, registry.EventVolume:
		return subject, e.Reason
	case registry.EventMoved:
		text = fmt.Sprintf("moved from %s to %s", a.host(e.From), e.Hostname)
	default:
		if text = cmp.Or(eventVerbs[e.Event], e.Event); strings.Contains(text, "%s") {
			text = fmt.Sprintf(text, e.Hostname)
		}
	}
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return subject, text
}

const (
	eventsShown = 5
	eventsWait  = time.Second // for events that are only shown as an extra
)

// PrintLastEvents prints the last events of a unit or machine, if the control machines
// report them in time.
func PrintLastEvents(ctx context.Context, p *cli.Program, client *api.Client, about ...string) {
	ctx, cancel := context.WithTimeout(ctx, eventsWait)
	defer cancel()
	quiet := *p
	quiet.Stderr = io.Discard
	of, err := newEventQuery(ctx, &quiet, client, about)
	if err != nil {
		return
	}
	of.width = output.WidthOf(p.Stdout) - len("  ")
	var lines []string
	err = readEvents(ctx, &quiet, client, api.JournalRequest{Lines: 2 * eventsShown, Fields: of.fields}, func(e event) error {
		lines = append(lines, string(of.line(e)))
		return nil
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) || len(lines) == 0 {
		return
	}
	fmt.Fprintln(p.Stdout, "\nEvents:")
	for _, line := range lines[max(0, len(lines)-eventsShown):] {
		fmt.Fprint(p.Stdout, "  "+line)
	}
}
