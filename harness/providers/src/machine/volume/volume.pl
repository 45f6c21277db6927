# Presents a movable volume to kubelet as a Fibre Channel disk. Runs as root on a machine.
#
#   volume.pl attach ID DISK   use the file or device that matches DISK, and format it if it is blank
#   volume.pl release ID       withdraw the volume from kubelet
#   volume.pl fence FILE [ID]  cut off every container that still uses FILE; with ID, except this one
#
# Written in Perl because only an ioctl can create a loop device that disappears with its machine.
use strict;
use warnings;
use Fcntl qw(:flock O_DIRECTORY O_EXCL O_RDONLY O_RDWR);

use constant {
    LOOP_GET_STATUS64           => 0x4c05,
    LOOP_SET_CAPACITY           => 0x4c07,
    LOOP_CONFIGURE              => 0x4c0a,
    LOOP_CTL_GET_FREE           => 0x4c82,
    LO_FLAGS_AUTOCLEAR          => 4,
    LO_FLAGS_DIRECT_IO          => 16,
    EXT4_IOC_SHUTDOWN           => 0x8004587d,
    EXT4_GOING_FLAGS_NOLOGFLUSH => 2,
    # The bytes that a copy must leave free on the host.
    RESERVE => 512 << 20,
    # All containers of a cluster share this directory, so it also serves as their lock.
    SHARED => '/disks/.volumes',
};

sub run { system(@_) == 0 or die "`@_` failed\n" }

sub read_line {
    open(my $file, '<', $_[0]) or return '';
    return <$file> // '';
}

sub device_of { "/dev/loop-$_[0]" }
sub link_of   { "/dev/disk/by-id/scsi-$_[0]" }
sub unit_of   { "quorate-volume-$_[0]" }

# A container's /dev has no node for a new device.
sub make_node {
    my ($path, $loop) = @_;
    unlink $path;
    run('mknod', '-m', '600', $path, 'b', read_line("/sys/block/$loop/dev") =~ /(\d+):(\d+)/);
}

# Returns a handle for a loop device if it is backed by DISK. The handle keeps it that way.
sub open_backed_by {
    my ($path, $disk) = @_;
    sysopen(my $device, $path, O_RDONLY) or return;
    ioctl($device, LOOP_GET_STATUS64, my $status = "\0" x 232) or return;
    return join(' ', unpack 'QQ', $status) eq join(' ', (stat $disk)[0, 1]) ? $device : ();
}

# Returns the name and a handle of each loop device that is backed by FILE, in any container.
sub loops_of {
    my ($file) = @_;
    my ($name) = $file =~ m{([^/]+)$};
    my %loops;
    for my $loop (map {m{/sys/block/(\w+)}} grep { read_line($_) =~ m{/\Q$name\E$} } glob '/sys/block/loop*/loop/backing_file') {
        make_node('/dev/quorate-probe', $loop);
        my $device = open_backed_by('/dev/quorate-probe', $file);
        unlink '/dev/quorate-probe';
        $loops{$loop} = $device if $device;
    }
    return %loops;
}

sub create_loop {
    my ($path, $disk) = @_;
    sysopen(my $backing, $disk, O_RDWR) or die "cannot open $disk: $!\n";
    -e '/dev/loop-control' or run(qw(mknod -m 600 /dev/loop-control c 10 237));
    sysopen(my $control, '/dev/loop-control', O_RDWR) or die "cannot open /dev/loop-control: $!\n";
    # Another machine may claim the free device first.
    for (1 .. 50) {
        my $number = ioctl($control, LOOP_CTL_GET_FREE, 0) // die "there is no free loop device: $!\n";
        make_node($path, 'loop' . ($number + 0));
        my $config = pack 'L L x52 L x240', fileno $backing, 4096, LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO;
        my $device;
        return $device if sysopen($device, $path, O_RDWR) && ioctl($device, LOOP_CONFIGURE, $config);
    }
    unlink $path;
    die "cannot create a loop device for $disk: $!\n";
}

# Like a `standard` volume, a new one is empty, writable by everyone, and reserves no blocks.
sub format_if_blank {
    my ($path) = @_;
    return if system("blkid --probe $path > /dev/null") >> 8 != 2;
    run(qw(mkfs.ext4 -q -m 0 -b 4096 -E), 'root_perms=777,lazy_itable_init,lazy_journal_init', $path);
    run("debugfs -w -R 'rmdir lost+found' $path > /dev/null 2>&1");
}

sub attach {
    my ($id, $pattern) = @_;
    my ($path, $link, $disk) = (device_of($id), link_of($id));
    for (1 .. 100) {
        last if ($disk) = grep {-e} glob $pattern;
        select undef, undef, undef, 0.1;
    }
    $disk or die "the disk $pattern did not appear\n";
    return if -l $link && open_backed_by($path, $disk);
    release($id);
    # Mounting one file system through two devices would destroy it.
    die "another machine still uses $disk\n" if -f $disk && loops_of($disk);
    my $device = create_loop($path, $disk);
    format_if_blank($path);
    # The unit keeps the device alive. Its number can then be reused, so the node must go first.
    run(qw(systemd-run --quiet --collect --service-type=exec --unit), unit_of($id),
        '--property', "StandardInput=file:$path", '--property', "ExecStop=rm -f $link $path", qw(sleep infinity));
    close $device;
    run(qw(mkdir -p /dev/disk/by-id));
    symlink $path, $link or die "cannot create $link: $!\n";
}

sub release {
    my ($id) = @_;
    unlink link_of($id);
    system('systemctl stop ' . unit_of($id) . ' 2> /dev/null');
}

# Stops the file system on a device, so that its writers get errors. Mounting the same device again
# shares the existing file system, which the kernel supports.
sub stop_file_system {
    my ($path) = @_;
    my $point = '/run/quorate-fence';
    mkdir $point;
    run("mount -t ext4 $path $point || mount -t ext4 --read-only $path $point");
    sysopen(my $directory, $point, O_RDONLY | O_DIRECTORY) or die "cannot open $point: $!\n";
    die "refusing to stop $point: it is not on $path\n" if (stat $directory)[0] != (stat $path)[6];
    ioctl($directory, EXT4_IOC_SHUTDOWN, my $how = pack 'L', EXT4_GOING_FLAGS_NOLOGFLUSH) or die "cannot stop $path: $!\n";
    close $directory;
    run('umount', $point);
}

sub fence {
    my ($file, $id) = @_;
    return if $id && -l link_of($id) && open_backed_by(device_of($id), $file);
    my %loops = loops_of($file) or return;
    my ($blocks, $size) = split ' ', qx(stat --file-system --format '%a %S' @{[SHARED]});
    die "the host's disk has no room for the copy that fences the volume\n" if (stat $file)[12] * 512 + RESERVE > $blocks * $size;
    my @claims;
    for my $loop (keys %loops) {
        make_node('/dev/quorate-fence', $loop);
        # An exclusive handle keeps the device from being mounted, unless it already is.
        if (sysopen(my $claim, '/dev/quorate-fence', O_RDONLY | O_EXCL)) { push @claims, $claim }
        else { stop_file_system('/dev/quorate-fence') }
        unlink '/dev/quorate-fence';
    }
    # A stopped file system can still write stale metadata. So the volume continues in a copy, and
    # the old devices keep an empty file.
    sysopen(my $old, $file, O_RDWR) or die "cannot open $file: $!\n";
    run(qw(cp --reflink=auto --sparse=always), $file, "$file.new");
    rename "$file.new", $file or die "cannot replace $file: $!\n";
    truncate $old, 0;
    ioctl($_, LOOP_SET_CAPACITY, 0) or die "cannot shrink a loop device: $!\n" for values %loops;
}

my ($verb, @arguments) = @ARGV;
run(qw(mkdir -p), SHARED);
open(my $lock, '<', SHARED) or die "cannot open the directory of the volumes: $!\n";
flock $lock, LOCK_EX;
my %verbs = (attach => \&attach, release => \&release, fence => \&fence);
$verbs{$verb}->(@arguments);
