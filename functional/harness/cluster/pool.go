package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/failurelogs"
	"github.com/clusterd/clusterd/functional/harness/turns"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// pool has the labs of this program's tests that kill nothing. Each test has one to itself while it
// runs; there are as many as tests that run at once.
type pool struct {
	subject string // is in the names of the labs, since other programs have pools at the same time

	mu      sync.Mutex
	waiting int // tests that have asked for a lab, and have none yet
	free    []*lab.Lab
	held    []func() // releases the name of each lab
}

var sharedLabs pool

// Borrow lends a cluster of three machines, once it is the test's turn. The test must leave the
// cluster as it found it.
func Borrow(t *testing.T) *Cluster {
	t.Helper()
	needs.Lab(t, Bin)
	sharedLabs.expectBorrower()
	awaitTurn(t, turns.Borrowed)
	l, err := sharedLabs.borrow()
	if err != nil {
		t.Fatalf("boot a shared lab: %v", err)
	}
	t.Cleanup(func() {
		if err := sharedLabs.giveBack(l); err != nil {
			t.Errorf("take the shared lab down: %v", err)
		}
	})
	failurelogs.Keep(t, l.Name(), Bin)
	return New(t, l)
}

func (p *pool) expectBorrower() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting++
}

// labName shortens the subject, because the name of a lab has at most 21 characters.
func (p *pool) labName(number int) string {
	return fmt.Sprintf("%sshared%d-%.8s", prefix, number, p.subject)
}

// borrow returns a lab that no test uses, and boots one if there is none.
func (p *pool) borrow() (*lab.Lab, error) {
	p.mu.Lock()
	p.waiting--
	if last := len(p.free) - 1; last >= 0 {
		defer p.mu.Unlock()
		l := p.free[last]
		p.free = p.free[:last]
		return l, nil
	}
	name := p.labName(len(p.held) + 1)
	release, err := lab.Hold(context.Background(), name)
	if err == nil {
		p.held = append(p.held, release)
	}
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return up(context.Background(), Servers(lab.Options{Name: name}))
}

// giveBack keeps a lab for the next test, or takes it down if no test waits for it. An idle lab would
// slow down the tests of other programs.
func (p *pool) giveBack(l *lab.Lab) error {
	p.mu.Lock()
	isWanted := *Keep || len(p.free) < p.waiting
	if isWanted {
		p.free = append(p.free, l)
	}
	p.mu.Unlock()
	if isWanted {
		return nil
	}
	_, err := lab.Down(l.Name())
	return err
}

// down takes down what is left of the labs that this program has booted, as after a failed boot.
func (p *pool) down() error {
	if *Keep {
		return nil
	}
	var errs []error
	for i, release := range p.held {
		_, err := lab.Down(p.labName(i + 1))
		errs = append(errs, err)
		release()
	}
	return errors.Join(errs...)
}
