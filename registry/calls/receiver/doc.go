// Package receiver declares the calls about receivers of notifications, and keeps their URLs sealed.
//
// A [Sender] opens a URL only to hand it to clusterd-notify. Package engine/task/notify decides what is sent.
package receiver
