// Command clusterd-notify delivers one notification, and exits. clusterd runs it; see package delivery.
//
// It is a program of its own so that the code that talks to outside servers runs without root and
// without the cluster's keys, and so that clusterd can end a delivery that hangs: shoutrrr, which
// speaks to ntfy, Slack, Discord and mail servers, takes no context.
package main
