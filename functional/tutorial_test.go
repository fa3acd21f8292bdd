package functional

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestTutorial types the first page as a user without root, for rented servers that have nothing
// of ours. Pebble stands for Let's Encrypt, SFTP on the laptop for the bucket, and curl's
// configuration for DNS.
//
//test:promise the tutorial
func TestTutorial(t *testing.T) {
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "tutorial", Machines: 4, Machine: lab.Kind{Routed: true}})
	f.typeTutorial(t, "10.77.0.", "--acme letsencrypt", f.serveACME("10.77.0.11"))
}

// typeTutorial takes the beginning of the servers' addresses, and pairs of texts to replace in the page.
func (f *fresh) typeTutorial(t *testing.T, network string, replaced ...string) {
	f.prepareTutorial(t)
	f.typeSteps(newReader(t, f.lab).steps("first-cluster"), network, replaced...)
}

// prepareTutorial provides what the page expects its reader to have: the archive and a place for backups.
func (f *fresh) prepareTutorial(t *testing.T) {
	f.must(f.laptop, "sh", "-c", "rm -f /usr/bin/clusterctl*")
	f.give("clusterctl_"+presentVersion+"_linux_amd64.tar", nativeArchive(t, presentVersion))
	f.serveSFTP(f.laptop)
}

func (f *fresh) typeSteps(steps []shown, network string, replaced ...string) {
	inLab := strings.NewReplacer(append(replaced,
		"s3:s3.example.org/backups", "sftp:backups:/var/backups/repo", "203.0.113.", network,
		"m1.example.org", "m1", "m2.example.org", "m2", "m3.example.org", "m3", "m4.example.org", "m4",
		".tar.gz", ".tar")...)
	for _, s := range steps {
		s.command = inLab.Replace(s.command)
		for i, line := range s.shows {
			s.shows[i] = inLab.Replace(line)
		}
		switch {
		case s.file != "":
			f.write(s.file, inLab.Replace(s.text))
		case strings.HasPrefix(s.command, "export "):
			f.write(".profile", s.command+"\n")
		case strings.HasPrefix(s.command, "clusterctl lab "):
			f.ctl(strings.Fields(s.command)[1:]...)
		default:
			f.createRecords(f.follow(s))
		}
	}
}

// follow types a command on a terminal, compares what it prints with the page, and returns that.
func (f *fresh) follow(s shown) (printed string) {
	f.Helper()
	answer := strings.Repeat("y\n", strings.Count(strings.Join(s.shows, "\n"), "[y/N]"))
	quoted := "'" + strings.ReplaceAll(s.command, "'", `'\''`) + "'"
	begun := time.Now()
	f.eventually("laptop$ "+s.command, 2*time.Minute, func() (string, bool) {
		r := f.feeds([]byte(answer), "TERM=dumb NO_COLOR=1 PAGER=cat script -qec "+quoted+" /dev/null")
		printed = strings.ReplaceAll(r.stdout, "^@", "") // a container's terminal echoes the end of script's input
		missing := lacking(printed, s, nil)
		seen, ok := fmt.Sprintf("want %q: %v", missing, r), r.code == 0 && missing == ""
		if !ok && !looks.MatchString(s.command) {
			f.Errorf("laptop$ %s: %s", s.command, seen)
			return seen, true
		}
		return seen, ok
	})
	f.Logf("laptop$ %s  # %.1f s\n%s", s.command, time.Since(begun).Seconds(), printed)
	return printed
}

// createRecords makes curl use the DNS records in a command's output, if it has any.
func (f *fresh) createRecords(printed string) {
	var addresses []string
	for line := range strings.Lines(printed) {
		if words := strings.Fields(line); len(words) > 2 && words[1] == "A" {
			addresses = append(addresses, words[2])
		} else if len(words) > 2 && words[1] == "AAAA" {
			addresses = append(addresses, "["+words[2]+"]")
		}
	}
	if len(addresses) > 0 {
		f.resolveTo(addresses)
	}
}

// resolveTo makes curl find every HTTPS site at these addresses.
func (f *fresh) resolveTo(addresses []string) {
	f.write(".curlrc", "cacert acme-sites.pem\nmax-time 30\nresolve *:443:"+strings.Join(addresses, ",")+"\n")
}
