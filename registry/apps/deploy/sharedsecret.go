package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Once a database has a new password, the clients with the old one fail. Replacing them one at a time would only
// lengthen that outage, so they restart together when the database is ready.

// SecretUser is a unit of a change that may give it new revisions of secrets.
type SecretUser struct {
	Runs    *unit.File // nil: it is no part of the application, or is not launched
	Renewed []string   // the secrets of which it gets new revisions while it runs
}

// DatabaseOf returns the database that gets a new secret together with a client, and that secret; empty if there
// is none. A database is a single service without a route that the client comes after, directly or not.
func DatabaseOf(client unit.Name, userOf func(unit.Name) SecretUser) (database unit.Name, secret string) {
	own := userOf(client)
	if own.Runs == nil || len(own.Renewed) == 0 || !staysRunning(client, own.Runs) {
		return "", ""
	}
	service := composed.Read(client, own.Runs)
	names := []unit.Name{client}
	for i := 0; i < len(names); i++ {
		user := userOf(names[i])
		if user.Runs == nil {
			continue
		}
		shared := slices.IndexFunc(user.Renewed, func(name string) bool { return slices.Contains(own.Renewed, name) })
		isReplica := i == 0 || service.Exists() && composed.Read(names[i], user.Runs).Name == service.Name
		if shared >= 0 && !isReplica && mayBeDatabase(names[i], user.Runs) {
			return names[i], user.Renewed[shared]
		}
		for _, earlier := range comesAfter(names[i], user.Runs) {
			if !slices.Contains(names, earlier) {
				names = append(names, earlier)
			}
		}
	}
	return "", ""
}

func staysRunning(name unit.Name, f *unit.File) bool {
	return name.Type() == "service" && !f.IsOneshot()
}

func mayBeDatabase(name unit.Name, f *unit.File) bool {
	o, err := f.Options(name)
	_, isInstance := name.Template()
	isSingle := !isInstance && !o.Global && o.Quorum() == ""
	isService := err == nil && staysRunning(name, f)
	return isService && isSingle && !o.Routing().Serves()
}

func comesAfter(name unit.Name, f *unit.File) (earlier []unit.Name) {
	for _, d := range f.Dependencies(name) {
		if d.Kind == "After" {
			earlier = append(earlier, d.Unit)
		}
	}
	o, _ := f.Options(name) // a file with a wrong option is refused
	for _, other := range o.After {
		earlier = append(earlier, unit.Name(other))
	}
	return earlier
}

// SecretLines announces the outages that new secrets cause, and the jobs that run again with them.
func (p Plan) SecretLines() string {
	users := map[unit.Name]SecretUser{}
	for _, s := range p {
		if s.Text != nil && s.starts {
			users[s.Name] = SecretUser{Runs: s.Runs(), Renewed: s.renewed()}
		}
	}
	clients := map[unit.Name][]unit.Name{}
	secrets := map[unit.Name]string{}
	for _, s := range p {
		if database, secret := DatabaseOf(s.Name, func(name unit.Name) SecretUser { return users[name] }); database != "" {
			clients[database] = append(clients[database], s.Name)
			secrets[database] = secret
		}
	}
	var lines strings.Builder
	for _, s := range p {
		if len(clients[s.Name]) > 0 {
			fmt.Fprintf(&lines, "%-9s %s\n", "outage", DescribeOutage(s.Name, secrets[s.Name], clients[s.Name]))
		}
		if len(s.Secrets) > 0 && s.runsAgain() {
			fmt.Fprintf(&lines, "%-9s %s runs again\n", "job", s.Name)
		}
	}
	return lines.String()
}

// DescribeOutage says what a new secret of a database means for its clients.
func DescribeOutage(database unit.Name, secret string, clients []unit.Name) string {
	return fmt.Sprintf("%s shares the secret %s with its clients, which fail until it is ready, and then restart together: %s",
		database, secret, phrase.SomeOf(clients))
}

func (s Step) renewed() []string {
	if s.Effect != Restarts {
		return nil
	}
	return s.Secrets
}

// runsAgain says that the step is that of a job which has run before, and gets another text, image or argument.
func (s Step) runsAgain() bool {
	isReplaced := s.Text != nil && s.Action == Replace && s.starts
	if !isReplaced || !s.Runs().IsJob() {
		return false
	}
	isRenewed := func(secret string) bool { return slices.Contains(s.Secrets, secret) }
	isChanged := s.Before != s.Hash || len(s.Images) > 0
	return s.again || isChanged || slices.ContainsFunc(s.Runs().ArgumentSecrets(s.Name), isRenewed)
}
