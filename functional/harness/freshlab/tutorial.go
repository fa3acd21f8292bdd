package freshlab

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/walkthrough"
)

// TypeSteps types steps of the manual, with the lab's names and addresses in place of the page's.
func (f *Hosts) TypeSteps(steps []walkthrough.Shown, network string, replaced ...string) {
	inLab := strings.NewReplacer(append(replaced,
		"s3:s3.example.org/backups", "sftp:backups:/var/backups/repo", "203.0.113.", network,
		"m1.example.org", "m1", "m2.example.org", "m2", "m3.example.org", "m3", "m4.example.org", "m4",
		".tar.gz", ".tar")...)
	for _, s := range steps {
		s.Command = inLab.Replace(s.Command)
		for i, line := range s.Shows {
			s.Shows[i] = inLab.Replace(line)
		}
		switch {
		case s.File != "":
			f.Write(s.File, inLab.Replace(s.Text))
		case strings.HasPrefix(s.Command, "export "):
			f.Write(".profile", s.Command+"\n")
		case strings.HasPrefix(s.Command, "clusterctl lab "):
			f.Ctl(strings.Fields(s.Command)[1:]...)
		default:
			f.createRecords(f.follow(s))
		}
	}
}

// follow types a command on a terminal, compares what it prints with the page, and returns that.
func (f *Hosts) follow(s walkthrough.Shown) (printed string) {
	f.Helper()
	answer := strings.Repeat("y\n", strings.Count(strings.Join(s.Shows, "\n"), "[y/N]"))
	quoted := "'" + strings.ReplaceAll(s.Command, "'", `'\''`) + "'"
	begun := time.Now()
	f.Eventually("laptop$ "+s.Command, 2*time.Minute, func() (string, bool) {
		r := f.Feeds([]byte(answer), "TERM=dumb NO_COLOR=1 PAGER=cat script -qec "+quoted+" /dev/null")
		printed = strings.ReplaceAll(r.Stdout, "^@", "") // a container's terminal echoes the end of script's input
		missing := walkthrough.Lacking(printed, s, nil)
		seen := fmt.Sprintf("want %q: %v", missing, r)
		ok := r.Code == 0 && missing == ""
		if !ok && !walkthrough.Looks.MatchString(s.Command) {
			f.Errorf("laptop$ %s: %s", s.Command, seen)
			return seen, true
		}
		return seen, ok
	})
	f.Logf("laptop$ %s  # %.1f s\n%s", s.Command, time.Since(begun).Seconds(), printed)
	return printed
}

// createRecords makes curl use the DNS records in a command's output, if it has any.
func (f *Hosts) createRecords(printed string) {
	var addresses []string
	for line := range strings.Lines(printed) {
		if words := strings.Fields(line); len(words) > 2 && words[1] == "A" {
			addresses = append(addresses, words[2])
		} else if len(words) > 2 && words[1] == "AAAA" {
			addresses = append(addresses, "["+words[2]+"]")
		}
	}
	if len(addresses) > 0 {
		f.ResolveTo(addresses)
	}
}

// ResolveTo makes curl find every HTTPS site at these addresses.
func (f *Hosts) ResolveTo(addresses []string) {
	f.Write(".curlrc", "cacert acme-sites.pem\nmax-time 30\nresolve *:443:"+strings.Join(addresses, ",")+"\n")
}
