// Package nextstep reads the output of clusterctl status as a user does, for tests that follow its
// advice: it finds a problem's next step, and the commands in that step.
//
// The list of all such steps, and the cases that need no lab, are in cmd/clusterctl/advice_test.go.
package nextstep
