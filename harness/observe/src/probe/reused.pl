#!/usr/bin/env perl
# Uses an application once a second over a connection that stays open: reused.pl URL|HOST:PORT [FILE]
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

my ($address, $file) = @ARGV;
my ($server, $path) = $address =~ m{^http://([^/?#]+)/?([^#]*)} ? ($1, "/$2") : ($address, undef);
$| = 1;
$SIG{PIPE} = 'IGNORE';
defined $path ? use_http() : use_tcp();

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
        my $socket = IO::Socket::IP->new(PeerHost => $server, PeerService => 80, Timeout => $TIMEOUT / 1000);
        return $socket if $socket;
        die "$@\n" if $!{EMFILE} || $!{ENFILE} || $!{ENOMEM} || $!{ENOBUFS} || $!{EADDRNOTAVAIL};
        my $took = now() - $started;
        report($took, "cannot connect: $@");
        pause($INTERVAL - $took) if $took < $INTERVAL;
    }
}

sub use_http {
    my $socket = open_connection();
    while (1) {
        my $started = now();
        my ($response, $is_closed) = request($socket);
        if ($response eq '') {
            # Like other clients, it repeats the request if the old connection has ended.
            $socket = open_connection();
            $started = now() if now() - $started >= $TIMEOUT;
            ($response, $is_closed) = request($socket);
        }
        my $error = error_of($response, $is_closed);
        my $took = now() - $started;
        # Later than that, the attempt was reported as failed already.
        report($took, $error) if $took < $TIMEOUT;
        # A server may close each connection. One must be open when a fault begins.
        $socket = open_connection() if !is_complete($response) || $response =~ m{\AHTTP/1\.0|^connection: *close}im;
        pause($INTERVAL - $took) if $took < $INTERVAL;
    }
}

sub error_of {
    my ($response, $is_closed) = @_;
    my ($status) = $response =~ m{^HTTP/1\.. (\d+)} or return 'the connection ended without an HTTP response';
    return "HTTP status $status" if $status >= 400;
    return '' if is_complete($response);
    # A body without a length ends when the server closes the connection.
    my ($head, $body) = split /\r?\n\r?\n/, $response, 2;
    return '' if $is_closed && defined $body && $head !~ /^(content-length:|transfer-encoding:.*chunked)/im;
    return 'the connection ended in the middle of the response';
}

# Returns what the server has sent when the response is complete or the connection has ended, and whether it ended without an error.
sub request {
    my ($socket) = @_;
    my $overdue = now() + $TIMEOUT;
    my $response = '';
    syswrite $socket, "GET $path HTTP/1.1\r\nHost: $server\r\n\r\n" or return '';
    until (is_complete($response)) {
        if (IO::Select->new($socket)->can_read(0.1)) {
            my $read = sysread $socket, $response, 65536, length $response;
            return ($response, defined $read) if !$read;
            # An interim response, such as 103 Early Hints, is not the answer.
            1 while $response =~ s{\AHTTP/1\.. 1\d\d.*?\r?\n\r?\n}{}s;
        }
        next if now() < $overdue;
        report($TIMEOUT, $HANGS);
        $overdue = now() + $INTERVAL;
    }
    return $response;
}

sub is_complete {
    my ($head, $body) = split /\r?\n\r?\n/, $_[0], 2;
    return 0 if !defined $body;
    return 1 if $head =~ m{^HTTP/1\.. [23]04};
    return has_all_chunks($body) if $head =~ /^transfer-encoding:.*chunked/im;
    return $head =~ /^content-length: *(\d+)/im && length $body >= $1;
}

# Follows the sizes of the chunks, because their data can look like the last chunk.
sub has_all_chunks {
    my ($body) = @_;
    while ($body =~ /\G([0-9a-f]+)[^\r\n]*\r\n/gci) {
        my $size = hex $1;
        return scalar $body =~ /\G([^\r\n]+\r\n)*\r\n/ if $size == 0;
        pos($body) += $size;
        $body =~ /\G\r\n/gc or last;
    }
    return 0;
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
