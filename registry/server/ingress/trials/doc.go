// Package trials collects the evidence about the routes of a watched instance, for the machine that runs it.
//
// The machine asks a control machine, which asks all ingress machines side by side, and each of those asks its
// proxy. One of them probes the instance. The control machine adds what it knows of the unit's release and
// dependencies. The calls write nothing; package evidence judges the result.
package trials
