#!/usr/bin/env perl
# Keeps a TCP connection open, and lets the kernel probe it once a second: keepalive.pl HOST:PORT [FILE]
# It opens another connection only when that one has ended. It never gives up one that hangs.
# Prints a line for each attempt: how many milliseconds it took, and the error if there was one.
# Ends when FILE is gone. Needs only perl-base: Bash cannot set or read the options of a socket.
use strict;
use warnings;
use IO::Select;
use IO::Socket::IP;
use POSIX ();
use Socket qw(IPPROTO_TCP SOL_SOCKET SO_KEEPALIVE TCP_INFO TCP_KEEPIDLE TCP_KEEPINTVL TCP_USER_TIMEOUT);

# In milliseconds: the time between two attempts, and how long each waits for an answer.
my $INTERVAL = 1000;
my $TIMEOUT  = 4000;
# After this time, Linux gives up a connection whose data is not acknowledged.
my $GIVE_UP = 15 * 60 * 1000;
my $HANGS   = 'the open connection hangs: it gets neither an answer nor a reset';

my ($server, $file) = @ARGV;
$| = 1;
$SIG{PIPE} = 'IGNORE';
use_tcp();

sub now { (POSIX::times())[0] * 1000 / POSIX::sysconf(POSIX::_SC_CLK_TCK()) }

sub pause { select undef, undef, undef, $_[0] / 1000 }

sub report {
    my ($milliseconds, $error) = @_;
    # A client whose own pod has ended measures nothing.
    exit if $file && !-e $file;
    printf "%d %s\n", $milliseconds, $error // '' or exit;
}

# Opens a connection, and reports each attempt that fails.
sub open_connection {
    while (1) {
        my $started = now();
        my $socket = IO::Socket::IP->new(PeerHost => $server, Timeout => $TIMEOUT / 1000);
        return $socket if $socket;
        die "$@\n" if $!{EMFILE} || $!{ENFILE} || $!{ENOMEM} || $!{ENOBUFS} || $!{EADDRNOTAVAIL};
        my $took = now() - $started;
        report($took, "cannot connect: $@");
        pause($INTERVAL - $took) if $took < $INTERVAL;
    }
}

# Any data could upset the server, so this sends keepalive probes, which its kernel answers.
sub use_tcp {
    while (1) {
        my $socket = open_connection();
        my $opened = now();
        $socket->setsockopt(IPPROTO_TCP, $_, $INTERVAL / 1000) or die "$!\n" for TCP_KEEPIDLE, TCP_KEEPINTVL;
        $socket->setsockopt(IPPROTO_TCP, TCP_USER_TIMEOUT, $GIVE_UP) or die "$!\n";
        $socket->setsockopt(SOL_SOCKET, SO_KEEPALIVE, 1) or die "$!\n";
        report(0);
        follow_probes($socket);
        pause($INTERVAL) if now() - $opened < $INTERVAL;
    }
}

# Reports each answer to a probe, or the lack of one, until the connection ends.
sub follow_probes {
    my ($socket) = @_;
    my $before = 0;
    my $overdue = $INTERVAL + $TIMEOUT;
    while (1) {
        pause(100);
        my $has_data = IO::Select->new($socket)->can_read(0);
        if ($has_data) {
            sysread $socket, my $ignored, 1 << 20 or return;
        }
        # tcpi_last_ack_recv: the milliseconds since the server last acknowledged something.
        my $silence = unpack 'x56 L', getsockopt($socket, IPPROTO_TCP, TCP_INFO);
        if ($silence < $before || $has_data) {
            report($before > $INTERVAL && $before < $INTERVAL + $TIMEOUT ? $before - $INTERVAL : 0);
            $overdue = $INTERVAL + $TIMEOUT;
        } elsif ($silence >= $overdue) {
            report($TIMEOUT, $HANGS);
            $overdue = $silence + $INTERVAL;
        }
        $before = $silence;
    }
}
