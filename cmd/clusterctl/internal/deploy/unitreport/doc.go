// Package unitreport declares what the commands that change units print for --output json: the
// [Plan] of a command, and its [Outcome]. Scripts rely on these fields and words, so they only grow.
//
// One command may run several others, as compose down stops units and then destroys them. All of them
// add to the one plan and outcome of their program's [cli.Report].
//
// [DataLines] and [RouteLines] write the same effects as text.
package unitreport
