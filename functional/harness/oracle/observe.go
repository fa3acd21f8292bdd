package oracle

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
	"github.com/clusterd/clusterd/functional/lab"
)

// machineIdentity is that of the probe outside any container, which calls published ports.
const machineIdentity = "machine"

// process is a probe that serves.
type process struct {
	pid     int
	machine lab.Machine
}

// processes returns the probes of a lab by their identities.
func processes(l *lab.Lab) (map[string][]process, error) {
	machines, err := l.Status()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	found := map[string][]process{}
	for _, entry := range entries {
		read := func(file string) string {
			text, _ := os.ReadFile("/proc/" + entry.Name() + "/" + file) // the process may have ended
			return string(text)
		}
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || read("comm") != "probe\n" {
			continue
		}
		cgroup := read("cgroup")
		i := slices.IndexFunc(machines, func(m lab.Machine) bool { return strings.Contains(cgroup, "/clusterd-lab-"+l.Name()+"/"+m.Name+"/") })
		if i < 0 || !strings.Contains(read("cmdline"), "probe\x00serve\x00") {
			continue
		}
		_, identity, _ := strings.Cut(read("environ"), containerview.Identity+"=")
		identity, _, _ = strings.Cut(identity, "\x00")
		found[identity] = append(found[identity], process{pid, machines[i]})
	}
	return found, nil
}

// ask must not be called for one process by two callers at once.
func (p process) ask(q containerview.Question) ([]containerview.Fact, error) {
	answers, err := os.Open(fmt.Sprintf("/proc/%d/fd/%d", p.pid, containerview.AnswerFD))
	if err != nil {
		return nil, err
	}
	defer answers.Close()
	questions, err := os.OpenFile(fmt.Sprintf("/proc/%d/fd/%d", p.pid, containerview.QuestionFD), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer questions.Close()
	deadline := time.Now().Add(time.Minute)
	_, _ = answers.SetDeadline(deadline), questions.SetDeadline(deadline) // pipes have deadlines
	q.ID = deadline.UnixNano()
	if err := json.NewEncoder(questions).Encode(q); err != nil {
		return nil, err
	}
	for in := bufio.NewReader(answers); ; {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		if a := (containerview.Answer{}); json.Unmarshal(line, &a) == nil && a.ID == q.ID {
			return a.Facts, nil
		}
	}
}

// observe asks all probes, and stores each member's report for a step.
func (r *run) observe(step Step, write bool) error {
	found, err := processes(r.Lab)
	if err != nil {
		return err
	}
	type asked struct {
		process
		question containerview.Question
		member   *member
		service  string
		facts    []containerview.Fact
	}
	var all []*asked
	for _, m := range r.members {
		report := Report{}
		if how := m.History[step][failure]; how != "" {
			report[failure] = how
		}
		m.History[step] = report
		for _, s := range m.services() {
			q, containers := m.question(s), found[m.identity(s.Name)]
			q.Write = write
			for _, c := range containers {
				report[running(s.Name)] = strconv.Itoa(len(containers))
				all = append(all, &asked{process: c, question: q, member: m, service: s.Name})
			}
		}
	}
	each(all, 32, func(a *asked) {
		var err error
		if a.facts, err = a.ask(a.question); err != nil {
			a.facts = []containerview.Fact{{Topic: containerview.Topic{Kind: "answers"}, Value: "no"}}
		}
	})
	for _, a := range all {
		for _, f := range a.facts {
			if f.Kind == "hostname" && f.Value == a.machine.Name {
				f.Value = "(the machine's)"
			}
			if f.Kind == containerview.SameHostName {
				f.Value = strconv.FormatBool(a.member.keepsHostName(step, a.service, f.Value))
			}
			a.member.History[step].add(Key{a.service, f.Topic}, f.Value)
		}
	}
	for _, machine := range found[machineIdentity] {
		if err := r.observePorts(step, machine, found); err != nil {
			return fmt.Errorf("call the ports of %s: %w", machine.machine.Name, err)
		}
	}
	return nil
}

// observePorts lets a machine call the ports that its containers publish.
func (r *run) observePorts(step Step, caller process, found map[string][]process) error {
	var q containerview.Question
	var reports []Report
	for _, m := range r.members {
		for _, s := range m.services() {
			if !slices.ContainsFunc(found[m.identity(s.Name)], func(c process) bool { return c.machine.Name == caller.machine.Name }) {
				continue
			}
			for _, call := range slices.Concat(m.portCalls(s, "machine", caller.machine.Address), m.portCalls(s, "machine's loopback", "127.0.0.1")) {
				q.Calls, reports = append(q.Calls, call), append(reports, m.History[step])
			}
		}
	}
	facts, err := caller.ask(q)
	for i, f := range slices.DeleteFunc(facts, func(f containerview.Fact) bool { return f.Kind != "port" }) {
		reports[i].add(Key{f.Peer, f.Topic}, f.Value)
	}
	return err
}
