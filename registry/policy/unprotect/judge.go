package unprotect

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// The kinds of losses.
const (
	Guard   = "guard"
	Standby = "standby"
	Backups = "backups"
	Confirm = "confirm"
	Data    = "data"
	Secret  = "secret"
	Port    = "port"
)

// lossesMax bounds the size of a refusal. One further loss counts the others.
const lossesMax = 100

// Intent is what a request says about the units that it takes away.
type Intent int

// The intents. A user who names the units to destroy knows that their data is left without a unit.
// One who unloads them also knows that their backups pause.
const (
	Updates Intent = iota
	Destroys
	Unloads
)

// Change is what a request would do. A caller fills in the parts that its request can touch.
type Change struct {
	Intent  Intent
	Volumes forecast.Change
	// Unloaded is Volumes with the unloaded units that change. Only the volumes that exist count there.
	Unloaded forecast.Change
	// RoutedBefore and RoutedAfter have all units of the hosts that the change concerns.
	RoutedBefore, RoutedAfter []exposure.Unit
	DroppedGuards             []api.DroppedGuard // beyond those that Texts show
	Unconfirmed               []Unconfirmed
	Texts                     []Text
	Values                    []Value
	Deleted                   []api.Volume
	EndsClusterBackups        bool
	Site                      func() exposure.Site // needed for a text that becomes closed
}

// Unconfirmed is a route whose answers no longer wait for all that they have waited for.
type Unconfirmed struct {
	Route  string
	Option string // that it loses, such as "confirm=always"; empty: it only covers fewer volumes
}

// Text is a unit that gets another file. A new unit has no Before.
type Text struct {
	Name          unit.Name
	Before, After []byte
	// WasClosed and IsClosed are registry.IsClosed for the two.
	WasClosed, IsClosed bool
	IsRollback          bool
}

// Value is a secret that gets another value.
type Value struct {
	Secret        string
	Before, After []byte
}

// Judge returns the protections that a change ends. Equal changes give equal lists.
func Judge(c Change) []api.Loss {
	found := losses{seen: map[string]bool{}}
	found.judgeGuards(c)
	for _, u := range c.Unconfirmed {
		if u.Option == "" {
			found.add(Confirm, u.Route, "takes volumes from the confirm= of %s", u.Route)
		} else {
			found.add(Confirm, u.Route, "ends %s of %s", u.Option, u.Route)
		}
	}
	found.judgeRenames(c)
	for _, fate := range forecast.Fates(c.Volumes) {
		found.judgeVolume(fate, c.Intent)
	}
	for _, fate := range forecast.Fates(c.Unloaded) {
		if _, exists := c.Unloaded.Stored[fate.Volume]; exists {
			found.judgeVolume(fate, c.Intent)
		}
	}
	for _, v := range c.Deleted {
		if v.Replication != nil && v.Replication.Wanted > 1 {
			found.add(Standby, v.Name, "deletes %s with its standby", v.Name)
		}
	}
	if c.EndsClusterBackups {
		found.add(Backups, "cluster", "ends the backups of the cluster")
	}
	for _, text := range c.Texts {
		found.judgeSecrets(text)
		found.judgePorts(text, c.Site)
	}
	for _, v := range c.Values {
		if isBlank(v.After) && !isBlank(v.Before) {
			found.add(Secret, v.Secret, "empties the secret %s: its new value has only white space", v.Secret)
		}
	}
	if more := len(found.list) - lossesMax; more > 0 {
		last := api.Loss{Kind: found.list[lossesMax].Kind, Text: fmt.Sprintf("ends %d more protections", more)}
		last.Subject = fmt.Sprintf("more-%.12s", api.Unprotection{Losses: found.list[lossesMax:]}.Digest())
		return append(found.list[:lossesMax], last)
	}
	return found.list
}

// Tightens reports whether a change makes some route refuse callers, or wait for a standby, where it did not.
func Tightens(c Change) bool {
	getsCopies := func(t Text) bool {
		return t.Before != nil && !unit.MayHaveCopies(t.Before) && unit.MayHaveCopies(t.After)
	}
	return exposure.Tightens(c.RoutedBefore, c.RoutedAfter) || slices.ContainsFunc(c.Texts, getsCopies)
}

func isBlank(value []byte) bool { return len(bytes.TrimSpace(value)) == 0 }

// losses lists each loss once.
type losses struct {
	list []api.Loss
	seen map[string]bool
}

func (l *losses) add(kind, subject, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !l.seen[text] {
		l.seen[text] = true
		l.list = append(l.list, api.Loss{Kind: kind, Subject: subject, Text: text})
	}
}

func (l *losses) judgeVolume(fate forecast.Fate, intent Intent) {
	if intent == Unloads && !fate.IsUsed {
		return
	}
	if fate.DropsCopies {
		l.add(Standby, fate.Volume, "ends a standby of %s", fate.Volume)
	}
	for _, r := range fate.Reductions {
		switch {
		case r.EndsBackups:
			l.add(Backups, fate.Volume, "ends the backups of %s", fate.Volume)
		case r.Key == "BackupKeep":
			l.add(Backups, fate.Volume, "deletes backups of %s that are kept so far", fate.Volume)
		}
	}
	if fate.IsAbandoned && intent == Updates {
		l.add(Data, fate.Volume, "abandons the data of %s", fate.Volume)
	}
}

func (l *losses) judgeGuards(c Change) {
	for _, b := range exposure.NewBypasses(c.RoutedBefore, c.RoutedAfter) {
		cause, _, _ := strings.Cut(b.Text, "; ")
		l.add(Guard, b.Route, "opens a way around the access rule of %s (%s)", b.Route, cause)
	}
	changed := exposure.Reguarded(c.RoutedBefore, c.RoutedAfter)
	for _, ended := range exposure.EndedGuards(c.RoutedBefore, c.RoutedAfter) {
		name := ended.Route.String()
		l.add(Guard, name, "ends the access rule %s of %s", ended.Guards, name)
		delete(changed, name)
	}
	if len(changed) == 0 {
		return
	}
	addDropped := func(all []api.DroppedGuard) {
		for _, d := range all {
			if changed[d.Route] {
				l.add(Guard, d.Route, "publishes %s without its inherited access rule %s", d.Route, d.Guard)
			}
		}
	}
	addDropped(c.DroppedGuards)
	for _, text := range c.Texts {
		addDropped(droppedGuards(text))
	}
}

// judgeRenames comes after the other checks of routes, and leaves out the routes that they have named.
func (l *losses) judgeRenames(c Change) {
	earlier := l.list
	for _, r := range exposure.Renames(c.RoutedBefore, c.RoutedAfter) {
		from := r.From.Route.String()
		to := r.To[0].Route.String()
		isNamed := func(kind string) bool {
			return slices.ContainsFunc(earlier, func(loss api.Loss) bool {
				return loss.Kind == kind && (loss.Subject == from || loss.Subject == to)
			})
		}
		if guards := r.LostGuards(); !guards.IsZero() && !isNamed(Guard) {
			l.add(Guard, to, "replaces %s by %s without its access rule %s", from, to, guards)
		}
		if option := r.LostConfirm(); option != "" && !isNamed(Confirm) {
			l.add(Confirm, to, "replaces %s by %s without its %s", from, to, option)
		}
	}
}
