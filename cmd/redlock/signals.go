package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// terminationSignals lists the signals that terminate redlock or the command it is running.
var terminationSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}

// subscribe returns a channel that receives the given signals, except those that were already
// ignored when redlock started, for example under nohup.
func subscribe(signals ...os.Signal) (received chan os.Signal, stop func()) {
	received = make(chan os.Signal, 16)
	for _, s := range signals {
		if !signal.Ignored(s) {
			signal.Notify(received, s)
		}
	}
	return received, func() { signal.Stop(received) }
}

// contextOf returns a context that is canceled by the first termination signal on received, with a
// signalError as its cause. Once stop returns, the channel is no longer being read.
func contextOf(received <-chan os.Signal) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case s := <-received:
				if slices.Contains(terminationSignals, s) {
					cancel(signalError(s.(syscall.Signal)))
					return
				}
			case <-stopping:
				return
			}
		}
	}()
	return ctx, func() {
		close(stopping)
		<-stopped
		cancel(nil)
	}
}

// signalContext returns a context that is canceled by the first termination signal, with a
// signalError as its cause.
func signalContext() (ctx context.Context, stop func()) {
	received, unsubscribe := subscribe(terminationSignals...)
	ctx, release := contextOf(received)
	return ctx, func() {
		release()
		unsubscribe()
	}
}
