package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const eventsHelp = `Print what happened to units and machines, by whom and why: changes that people made,
units placed, moved, started, failed or restarted, new versions kept or taken back,
machines dead and alive again.

This comes from the journals of the control machines, and goes back as far as they do.`

func newEvents(p *program) *cobra.Command {
	var ask api.JournalRequest
	var output string
	cmd := &cobra.Command{
		Use:   "events [UNIT|MACHINE]...",
		Short: "Print what happened to units and machines, by whom and why",
		Long:  eventsHelp,
		Example: `  clusterctl events --since -1h
  clusterctl events --follow web m2`,
	}
	flags := cmd.Flags()
	flags.IntVarP(&ask.Lines, "lines", "n", 30, "how many of the last events to print; -1 is all")
	flags.BoolVarP(&ask.Follow, "follow", "f", false, "go on printing as things happen")
	flags.StringVarP(&ask.Since, "since", "S", "", "only events since then, such as -1h or 03:00")
	flags.StringVarP(&ask.Until, "until", "U", "", "only events until then")
	flags.StringVarP(&output, "output", "o", "text", "text, or json: a line for each event")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if output != "text" && output != "json" {
			return usageError("events: --output=%s is unknown; use text or json", output)
		}
		if ask.Lines < -1 {
			return usageError("events: --lines %d is negative; give a number, or -1 for all", ask.Lines)
		}
		if ask.Since+ask.Until != "" && !flags.Changed("lines") {
			ask.Lines = -1
		}
		if err := absolute(time.Now(), &ask.Since, &ask.Until); err != nil {
			return usageError("events: %v", err)
		}
		return p.whileRead(cmd.Context(), func(ctx context.Context, client *api.Client) error {
			about, err := p.eventsAbout(ctx, client, args)
			if err != nil {
				return err
			}
			about.json, about.width, about.folds = output == "json", widthOf(p.stdout), true
			ask.Fields = about.fields
			some := false
			err = p.readEvents(ctx, client, ask, func(e event) error {
				some = true
				_, err := p.stdout.Write(about.line(e))
				return err
			})
			if err == nil && !some && isTerminal(p.stdout) {
				p.note("the control machines' journals tell of no such event")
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
	Why      string    `json:"why,omitempty"`
	What     string    `json:"what,omitempty"` // of a change: what was asked for
}

// eventFields are those of journal entries that make an event.
var eventFields = []string{"EVENT", "UNIT", "MACHINE", "HOSTNAME", "LEAVES", "REASON", "STATE", "WHO", "WHY"}

const eventField = "CLUSTERD_" // begins the names of all fields of ours

// changeDetails is what follows the message itself: key=value, the value quoted or not.
var changeDetails = regexp.MustCompile(` ([a-z_]+)=("(?:[^"\\]|\\.)*"|\S*)`)

// machineIDs finds what may be the id of a machine.
var machineIDs = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// eventOf reads an entry.
func eventOf(e api.JournalEntry) event {
	fields := entryFields{JournalEntry: e}
	_ = json.Unmarshal(e.JSON, &fields.of) // it was read before
	of := func(name string) string { return fields.text(eventField + name) }
	out := event{Time: e.Time, Event: of("EVENT"), Unit: of("UNIT"), Machine: of("MACHINE"), Hostname: of("HOSTNAME"),
		From: of("LEAVES"), Reason: cmp.Or(of("REASON"), of("STATE")), Who: of("WHO"), Why: of("WHY")}
	message := fields.text("MESSAGE")
	at := len(message)
	if first := changeDetails.FindStringIndex(message); first != nil {
		at = first[0]
	}
	if out.What = message[:at]; out.Event != registry.EventChange {
		if out.Event == registry.EventMachine && out.Reason == "" {
			out.Reason = out.What // it is about all of them
		}
		out.What = ""
		return out
	}
	for _, d := range changeDetails.FindAllStringSubmatch(message[at:], -1) {
		switch d[1] {
		case "unit", "who", "role", "from", "uid", "for", "why", "event":
		case "file":
			out.What += ", new text"
		case "target":
			out.What += ", to be " + d[2]
		case "change":
			out.What += ", " + unquoted(d[2])
		case "machine":
			if out.Unit != "" && out.What == "move asked for" {
				out.What += " to " + out.Machine
			} else if out.Unit != "" {
				out.What += " on " + out.Machine
			}
		default:
			out.What += ", " + d[1] + " " + unquoted(d[2])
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
func (p *program) readEvents(ctx context.Context, client *api.Client, ask api.JournalRequest, take func(event) error) error {
	ask.Units, ask.Control = []string{"clusterd.service"}, true
	ask.Show = []string{"MESSAGE"}
	for _, name := range eventFields {
		ask.Show = append(ask.Show, eventField+name)
	}
	states := map[string]string{}
	return p.readEntries(ctx, client, ask, func(e api.JournalEntry) error {
		got := eventOf(e)
		if got.Event == "" {
			return nil
		}
		if got.Event == registry.EventMachine {
			if states[got.Machine] == got.Reason {
				return nil
			}
			if states[got.Machine] = got.Reason; got.Reason == "is ready" {
				got.Reason = "is alive"
			}
		}
		return take(got)
	})
}

// eventsAbout is what events were asked for, and how they are printed.
type eventsAbout struct {
	fields [][]string
	hosts  map[string]string // the machines' names, by their ids
	colour colours
	width  int  // of a line; 0 or less: as long as it is
	folds  bool // a long line is wrapped, not cut
	json   bool
}

// eventsAbout finds the units and machines that arguments name. A unit may have been
// destroyed; an argument that is a machine's name means that machine.
func (p *program) eventsAbout(ctx context.Context, client *api.Client, args []string) (*eventsAbout, error) {
	about := &eventsAbout{hosts: map[string]string{}, colour: p.colours()}
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return nil, fmt.Errorf("events: %w", err)
	}
	for _, m := range list.Machines {
		about.hosts[string(m.ID)] = m.Hostname
	}
	var kinds, units, machines, left []string
	for _, kind := range registry.Events() {
		kinds = append(kinds, eventField+"EVENT="+kind)
	}
	for _, arg := range args {
		if isGlob(arg) {
			found, err := known(ctx, client, "events", []string{arg})
			if err != nil {
				return nil, err
			}
			for _, u := range found {
				units = append(units, eventField+"UNIT="+string(u.Name))
			}
			continue
		}
		if m := machineNamed(list.Machines, arg); m != "" {
			machines = append(machines, eventField+"MACHINE="+string(m))
			left = append(left, eventField+"LEAVES="+string(m))
			continue
		}
		name, err := parseName(arg)
		if err != nil {
			return nil, usageError("events: %v", err)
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

// machineNamed is the machine whose name or id this is; empty without one.
func machineNamed(all []api.Machine, name string) registry.MachineID {
	i := slices.IndexFunc(all, func(m api.Machine) bool { return isCalled(m, name) || string(m.ID) == name })
	if i < 0 {
		return ""
	}
	return all[i].ID
}

// host is what people call a machine; the person who asked for a change may have called it so.
func (a *eventsAbout) host(id string) string {
	if name := a.hosts[id]; name != "" || len(id) < len("113f16a7...") {
		return cmp.Or(name, id)
	}
	return registry.MachineID(id).Short()
}

// line is an event as it is printed.
func (a *eventsAbout) line(e event) []byte {
	if e.Machine != "" {
		e.Hostname = cmp.Or(e.Hostname, a.host(e.Machine))
	}
	if a.json {
		text, _ := json.Marshal(e) // it always has a JSON form
		return append(text, '\n')
	}
	subject, text := a.sentence(e)
	colour := map[string]string{registry.EventFailed: red, registry.EventTakenBack: red, registry.EventPending: orange, registry.EventRestarted: orange, registry.EventOOM: orange}[e.Event]
	if strings.HasPrefix(text, "is dead") || strings.HasPrefix(text, "unhealthy") {
		colour = red
	}
	text = strings.Map(printable, text)
	if room := a.width - len(time.Stamp) - len(subject) - 2; a.width > 0 && a.folds {
		text = fold(text, room, a.width-eventIndent, eventIndent)
	} else if a.width > 0 {
		text = cutTo(text, max(sentenceMin, room))
	}
	return fmt.Appendf(nil, "%s %s %s\n", e.Time.Local().Format("Jan 02 15:04:05"), a.colour.in(bold, subject), a.colour.in(colour, text))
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
	registry.EventSettled: "new version is well", registry.EventTakenBack: "new version taken back", registry.EventPending: "pending",
	registry.EventDestroyed: "destroyed", registry.EventLeader: "leads the cluster", registry.EventInterrupted: "interrupted on %s",
}

// sentence is an event in words: its subject, and what happened to it.
func (a *eventsAbout) sentence(e event) (subject, text string) {
	subject = cmp.Or(strings.TrimSuffix(e.Unit, ".service"), e.Hostname, "cluster")
	switch e.Event {
	case registry.EventChange:
		text = e.What
		for _, kind := range []string{"unit ", "machine "} {
			text = strings.TrimPrefix(text, kind)
		}
		text = machineIDs.ReplaceAllStringFunc(text, func(id string) string { return cmp.Or(a.hosts[id], id) })
		if e.Machine != "" {
			text = strings.ReplaceAll(text, e.Machine, e.Hostname)
		}
		text += "; by " + e.Who
		if e.Why != "" {
			text += ": " + e.Why
		}
		return subject, text
	case registry.EventMachine:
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
