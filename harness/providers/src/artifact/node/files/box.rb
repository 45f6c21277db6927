Vagrant.configure('2') do |config|
  # The box has its own SSH key, because it was built on this host.
  config.ssh.insert_key = false
  config.ssh.private_key_path = File.join(__dir__, 'key')
  # Linux looks for a disk at each port.
  config.vm.provider 'virtualbox' do |p|
    p.customize ['storagectl', :id, '--name', 'SATA', '--portcount', '1']
  end
end
